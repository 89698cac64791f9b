import type { JSX } from "preact";
import { ActionButton } from "../../actions/dialog";
import { count, sentence } from "../../lib/format";
import { useQuery } from "../../state/query";
import { canAdminister } from "../../state/rights";
import { Failure } from "../../ui/failure";
import { Card, Page } from "../../ui/layout";
import { Badge, Empty, Loaded, type Tone } from "../../ui/status";
import { Table } from "../../ui/table";
import { settingsTabs } from "../tabs";
import { type NotificationTarget, serviceOf } from "./services";
import { createTarget, deleteTarget, editTarget, TARGETS, testTarget } from "./target-actions";

const TONES: Record<NotificationTarget["status"], Tone> = {
  untested: "neutral",
  working: "good",
  failing: "bad",
};

export function NotificationsPage(): JSX.Element {
  const result = useQuery<NotificationTarget[]>(`${TARGETS}?recursion=1`, {
    on: /^notification-target-/,
    every: 10,
  });

  return (
    <Page
      title="Notifications"
      summary="Messages about lost members, failed backups and other problems."
      tabs={settingsTabs()}
      actions={
        canAdminister() && (
          <ActionButton look="primary" label="Add target" action={createTarget()} />
        )
      }
    >
      <Card>
        <Loaded result={result}>
          {(targets) => (
            <Table
              label="Notification targets"
              rows={targets}
              rowKey={({ name }) => name}
              sortBy="Name"
              empty={
                <Empty icon="bell" title="Nobody is notified of problems yet">
                  Add a target to get a mail or a chat message when something fails.
                </Empty>
              }
              columns={[
                { title: "Name", text: ({ name }) => name },
                { title: "Type", text: (target) => serviceOf(target).name, kind: "detail" },
                { title: "Destination", text: ({ destination }) => destination, kind: "detail" },
                { title: "Status", text: ({ status }) => status, cell: statusOf },
                canAdminister() && { title: "Actions", cell: buttons, kind: "actions" },
              ]}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function statusOf({ status, error, queued }: NotificationTarget): JSX.Element {
  return (
    <>
      <Badge tone={TONES[status]}>{sentence(status)}</Badge>
      {error && <Failure error={error} advice="Check the settings of the target, and test it." />}
      {queued > 0 && <small>{count(queued, "undelivered message")}</small>}
    </>
  );
}

function buttons(target: NotificationTarget): JSX.Element {
  return (
    <>
      <ActionButton action={testTarget(target)} />
      <ActionButton label="Edit" action={editTarget(target)} />
      <ActionButton look="danger" action={deleteTarget(target)} />
    </>
  );
}
