import { expect } from "@playwright/test";
import { fill, inspect, sh, test, visit } from "../support";

const MEBIBYTE = 1024 ** 2;

test.afterAll(() => {
  sh("lxc delete measured --force || true");
});

test("the graphs cover a week with disk I/O, also after a move", async ({ page }) => {
  sh("lxc init --empty measured --target node3");
  const id = sh(`lxd sql global "SELECT id FROM instances WHERE name = 'measured'"`).match(/\d+/);
  sh(`mkdir -p "$LXD_DIR/usage"; cd "$LXD_DIR/usage"
    ${earlierSamples(`instance-${id?.[0]}`)}
    lxc move measured --target node2`);

  await visit(page, "instances/measured");
  const card = page.getByRole("region", { name: "Usage" });
  await expect(card).toContainText("No measurements in this period");

  await fill(card, { Period: "Last 7 days" });
  await page.reload();
  await expect(card.locator("canvas")).toHaveCount(4);
  await expect(card.getByRole("figure", { name: "Disk I/O" })).toContainText("Peak 6 MiB/s");
  await inspect(page, "usage-week");
});

/** Returns the commands that fill a member's file with one sample per hour, from six to two days ago. */
function earlierSamples(file: string): string {
  const now = Math.floor(Date.now() / 1000);
  const commands = Array.from({ length: 96 }, (_, hour) => {
    const time = now - 3600 * (48 + hour);
    const slot = Buffer.alloc(32);
    slot.writeBigInt64LE(BigInt(time));
    const values = [0.5, 64 * MEBIBYTE, 2048, 4096, MEBIBYTE, (hour % 7) * MEBIBYTE];
    for (const [index, value] of values.entries()) {
      slot.writeFloatLE(value, 8 + 4 * index);
    }

    const minute = Math.floor(time / 60) % (7 * 24 * 60);
    return `echo ${slot.toString("base64")} | base64 -d | dd of=${file} bs=32 seek=${minute} conv=notrunc`;
  });
  return commands.join("\n");
}
