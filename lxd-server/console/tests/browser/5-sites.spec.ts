import { expect } from "@playwright/test";
import { act, demo, inspect, row, SLOW, sh, test, visit } from "../support";

test("a standby shows its copies, its drill and its problems", async ({ page }) => {
  demo("site");
  sh(`lxc cluster link create a:b --quiet | lxc cluster link create b:a --token -
      lxc project create remote -c replica.cluster=b
      lxc project create b:remote
      lxc profile show b:default | lxc profile edit b:default --project remote
      lxc launch demo:busybox b:till --project remote
      lxc replicator create b:dr cluster=a --project remote
      lxc replicator run b:dr --project remote`);

  await visit(page, "protection");
  const card = page.locator("section", { hasText: "Second site of remote" });
  await expect(card).toContainText(/Standby.*Replicated.*Never/s);
  await expect(row(page, "till (remote)")).toContainText("Protected");

  await act(card, "Run drill");
  await expect(card).toContainText("Passed", SLOW);
  await inspect(page, "second-site");

  sh("lxc cluster link delete b");
  await expect(card).toContainText(/Needs attention.*does not exist/s, SLOW);
  sh("lxc project delete remote --force");
  demo("power-off", "node5");
});
