import { expect } from "@playwright/test";
import {
  act,
  begin,
  button,
  card,
  demo,
  fill,
  heading,
  inspect,
  row,
  save,
  sh,
  submit,
  test,
  visit,
} from "../support";

const ZONE = "lxd.example.net";
/** The address of the machine outside of the cluster. */
const SECONDARY = "10.0.0.250";

/** Returns the bytes with which node3 answers a request for the whole zone. */
function transfer(): string {
  const script = `
import socket, struct
name = b"".join(bytes([len(label)]) + label for label in b"${ZONE}.".split(b"."))
query = struct.pack(">6H", 1, 0, 1, 0, 0, 0) + name + struct.pack(">2H", 252, 1)
server = socket.create_connection(("10.0.0.3", 5353), 5)
server.sendall(struct.pack(">H", len(query)) + query)
server.shutdown(socket.SHUT_WR)
print(server.makefile("rb").read())`;
  return demo("outside", "python3", "-c", script);
}

test.afterEach(() => {
  sh(`
    lxc delete --force listed || true
    lxc network delete zonenet || true
    lxc network zone delete ${ZONE} || true
    lxc config unset core.dns_address`);
});

test("a zone gets records and a network, is copied by a DNS server, and is deleted", async ({
  page,
}) => {
  sh(`lxc network create zonenet ipv4.address=10.74.0.1/24 ipv6.address=none
      lxc launch demo:busybox listed --network zonenet`);
  await visit(page, "zones");

  const dialog = await begin(page, "Create zone", {
    Name: `${ZONE}.`,
    "Name servers": "ns1.example.net",
    "Their addresses": "ns1",
  });
  await button(dialog, "Create").click();
  await expect(dialog.getByLabel("Their addresses")).toHaveAttribute("aria-invalid", "true");
  await fill(dialog, { "Their addresses": SECONDARY });
  await submit(dialog);
  await expect(heading(page)).toHaveText(ZONE);

  const record = await begin(page, "Add record", { Name: "mail", Value: "192.0.2" });
  await button(record, "Add").click();
  await expect(record.getByLabel("Value")).toHaveAttribute("aria-invalid", "true");
  await fill(record, { Value: "192.0.2.25" });
  await submit(record);
  await expect(row(page, "192.0.2.25")).toContainText("300 s");
  await act(page, "Add record", { Name: "mail", Type: "TXT", Value: '"first draft"' });
  await act(row(page, "TXT"), "Change", { Value: '"final text"', "Time to live": "60" });
  await expect(row(page, "TXT")).toContainText('"final text"60 s');

  await act(page, "Add network", { Network: "zonenet" });
  await act(row(page, "node3"), "Change", { "DNS address": "10.0.0.3:5353" });
  await expect(row(page, "node3")).toContainText("10.0.0.3:5353");
  await expect(row(page, "node2")).toContainText("Serves no zones");
  await expect.poll(transfer).toContain("listed");
  expect(transfer()).toContain("final text");
  await inspect(page, "zone");

  await fill(page, { "peers.ns1.address": "192.0.2.53" });
  await save(page);
  await expect.poll(transfer).not.toContain("final text");

  await act(row(page, "TXT"), "Remove");
  await expect(row(page, "TXT")).toBeHidden();
  await act(row(page, "192.0.2.25"), "Remove");
  expect(sh(`lxc network zone record list ${ZONE} -f csv`)).toBe("");

  const deletion = await begin(page, "Delete");
  await button(deletion, "Delete").click();
  await expect(deletion).toContainText("Remove it from the objects that use it");
  await button(deletion, "Cancel").click();
  await act(card(page, "Networks"), "Remove");
  await act(page, "Delete");
  await expect(page.getByText("No DNS zones yet")).toBeVisible();
});
