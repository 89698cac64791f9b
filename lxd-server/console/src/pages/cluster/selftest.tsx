// The self-test, which a member runs, and its latest report.

import type { JSX } from "preact";
import type { Action } from "../../actions/action";
import { ActionButton } from "../../actions/dialog";
import { perform, type Report } from "../../api/operations";
import { type Body, checked } from "../../api/routes";
import type { Remedy } from "../../api/types";
import { lxc } from "../../lib/command";
import { date, sentence } from "../../lib/format";
import { useImages } from "../../state/lists";
import { useQuery } from "../../state/query";
import { canAdminister } from "../../state/rights";
import { caller } from "../../state/session";
import { Checkbox, type FieldProps, Select, TextField } from "../../ui/fields";
import { Card, Page } from "../../ui/layout";
import { NetworkPicker, TargetPicker } from "../../ui/pickers";
import { Badge, Empty, Loaded, Notice, type Tone } from "../../ui/status";
import { Table } from "../../ui/table";
import { CLUSTER_TABS } from "../tabs";

/** A part of the output of `lxc cluster selftest --format json`. */
interface TestReport {
  result: keyof typeof VERDICTS;
  started_at: string;
  seconds: number;
  image: string;
  checks: Check[];
}

interface Check {
  check: string;
  pool: string | null;
  member: string | null;
  status: keyof typeof TONES;
  detail: string;
  remedies: Remedy[];
}

interface Options {
  image: string;
  vm: boolean;
  network: string;
  target: string;
  address: string;
}

const SELFTEST = "/1.0/cluster/selftest";
const VERDICTS = {
  passed: { tone: "good", text: "All checks have passed." },
  failed: { tone: "bad", text: "Some checks have failed." },
  incomplete: { tone: "warning", text: "No check has failed, but some could not run." },
  interrupted: { tone: "warning", text: "The test was stopped before its end." },
} as const;
/** The worst status comes first. */
const TONES = {
  failed: "bad",
  skipped: "warning",
  passed: "good",
  "not-applicable": "neutral",
} satisfies Record<string, Tone>;

export function SelftestPage(): JSX.Element {
  return (
    <Page
      title="Self-test"
      summary="Tries the hosts, disks and network with temporary instances, and touches no others."
      tabs={CLUSTER_TABS}
      actions={canAdminister() && <ActionButton look="primary" action={selftest} />}
    >
      <Card>
        {caller().isAdmin ? (
          <Latest />
        ) : (
          <Empty icon="person" title="Only administrators run the test and see its results" />
        )}
      </Card>
    </Page>
  );
}

function Latest(): JSX.Element {
  return (
    <Loaded result={useQuery<TestReport | null>(SELFTEST, { every: 10 })}>
      {(report) =>
        report ? (
          <Results report={report} />
        ) : (
          <Empty icon="health" title="No results yet">
            Run the test before a cluster goes into production, and after changes of its members or
            its network.
          </Empty>
        )
      }
    </Loaded>
  );
}

const selftest: Action<Options> = {
  title: "Test the cluster",
  verb: "Run self-test",
  description:
    "Instances start on every member, reach each other, move and fail over. This takes a few minutes at most, unless a check fails.",
  initial: { image: "", vm: false, network: "", target: "", address: "" },
  form: ({ values, bind }) => (
    <>
      <Checkbox label="Test with virtual machines" {...bind("vm")} />
      <TestImage label="Image" vm={values.vm} {...bind("image")} />
      <NetworkPicker project="default" blank="That of the default profile" {...bind("network")} />
      <TargetPicker blank="Do not test backups" {...bind("target")} />
      <TextField
        label="Floating address"
        hint="Optional: an unused address in the network of the hosts, which each member then takes."
        about={/address/i}
        {...bind("address")}
      />
    </>
  ),
  steps: ({ image, vm, network, target, address }) => {
    const floating = address.trim() || undefined;
    const flags = { image, vm, network, "backup-target": target, "floating-address": floating };
    const body = { image, vm, network, backup_target: target, floating_address: floating };
    return [{ command: lxc("cluster selftest", [], flags), request: (show) => run(body, show) }];
  },
};

async function run(body: Body<"POST", typeof SELFTEST>, show: Report): Promise<void> {
  const request = checked({ method: "POST", url: SELFTEST, body });
  const { report } = (await perform(request, show)) as { report: TestReport };

  if (report.result !== "passed") {
    throw new Error(`${VERDICTS[report.result].text} The page Self-test has the details.`);
  }
}

function TestImage({ vm, ...field }: FieldProps<string> & { vm: boolean }): JSX.Element {
  const images = useImages("default").data ?? [];
  const options = images
    .filter(({ type }) => type === (vm ? "virtual-machine" : "container"))
    .map(({ fingerprint, aliases, properties }) => ({
      value: fingerprint.slice(0, 12),
      label: aliases[0]?.name ?? properties.description ?? fingerprint.slice(0, 12),
    }));
  const hint = "Its services start as usual, so do not choose the image of a production server.";
  return (
    <Select {...field} hint={hint} blank="The smallest from an image server" options={options} />
  );
}

function Results({ report }: { report: TestReport }): JSX.Element {
  const rank = ({ status }: Check): number => Object.keys(TONES).indexOf(status);
  const { tone, text } = VERDICTS[report.result];

  return (
    <>
      <Notice tone={tone}>
        <strong>{text}</strong> The test of {date(report.started_at)} took {report.seconds} s, with
        the image {report.image}.
      </Notice>
      <Table
        label="Checks"
        rows={[...report.checks].sort((one, other) => rank(one) - rank(other))}
        rowKey={({ check, pool, member }) => JSON.stringify([check, pool, member])}
        columns={[
          { title: "Check", text: ({ check }) => check },
          { title: "Member", text: ({ member }) => member ?? "" },
          { title: "Pool", text: ({ pool }) => pool ?? "", kind: "detail" },
          { title: "Result", text: rank, cell: (check) => <Result check={check} /> },
        ]}
      />
    </>
  );
}

function Result({ check: { status, detail, remedies } }: { check: Check }): JSX.Element {
  return (
    <>
      <Badge tone={TONES[status]}>{sentence(status)}</Badge>
      {detail && <p>{detail}</p>}
      {remedies.map(({ purpose, command }) => (
        <small key={purpose}>
          {purpose} {command && <code>{command}</code>}
        </small>
      ))}
    </>
  );
}
