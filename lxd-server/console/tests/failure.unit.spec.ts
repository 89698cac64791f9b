import { expect, test } from "@playwright/test";
import { errorsAbout, errorsOfDevice } from "../src/editor/types";
import { explain } from "../src/lib/failure";
import { date, withDates } from "../src/lib/format";

const MISSING_NETWORK =
  'Device validation failed for "n": Failed loading device "n": Failed to load network "nope" for project "default": Network not found';
const MISSING_VOLUME =
  'Failed add validation for device "d": Failed loading custom volume: Storage volume not found';

test("a chain of causes becomes a sentence and a next step, and stays in the details", () => {
  const cases: [chain: string, sentence: string, advice: RegExp][] = [
    [
      'Failed creating instance record: Add instance info to the database: This "instances" entry already exists',
      "This name already exists",
      /another name/,
    ],
    [
      MISSING_NETWORK,
      'Failed to load network "nope" for project "default": Network not found',
      /Check the name/,
    ],
    [MISSING_VOLUME, 'Device "d": Storage volume not found', /Check the name/],
    [
      "Invalid config: Unknown configuration key: foo",
      "Unknown configuration key: foo",
      /Correct the value/,
    ],
    [
      "node2: Failed to create the instance: Failed to write the image: No space left on device (os error 28)",
      "node2: Failed to write the image: No space left on device",
      /Free some space/,
    ],
    [
      "Failed to fetch https://a.test/b: client error (Connect): tcp connect error: Connection refused (os error 111)",
      "Failed to fetch https://a.test/b: Connection refused",
      /Check the address/,
    ],
    [
      'Failed to save: Failed to read "a: b": entity is odd',
      'Failed to read "a: b": entity is odd',
      /Try again/,
    ],
    [
      'Backup target "far": restic failed: Stat: Access Denied',
      'Backup target "far": Access Denied',
      /Check the login/,
    ],
    [
      'Backup target "far": restic failed: x509: certificate signed by unknown authority',
      'Backup target "far": x509: certificate signed by unknown authority',
      /certificate of the server's CA/,
    ],
  ];

  for (const [chain, sentence, advice] of cases) {
    expect(explain(chain)).toEqual({
      sentence,
      advice: expect.stringMatching(advice),
      details: chain,
    });
  }
});

test("an error with its own next step stays as it is", () => {
  for (const sentence of [
    "Invalid value: 1zz; write a size such as 10GiB or 1.5GB",
    "Unable to connect to: 10.0.0.1:8443 (timed out). Check the firewall",
  ]) {
    expect(explain(sentence)).toEqual({ sentence, advice: "", details: "" });
  }
});

test("the output of a program is only in the details, but a failed rollback is visible", () => {
  const message = "The hook has failed\none\ntwo\nthree\nThe rollback has also failed: It is busy";
  expect(explain(message, "Repair it.")).toEqual({
    sentence: "The hook has failed",
    advice: "The rollback has also failed: It is busy\nRepair it.",
    details: message,
  });
});

test("an error belongs to the option whose value it names, or else to its device", () => {
  expect(MISSING_NETWORK).toMatch(errorsAbout("network", "n", "nope"));
  expect(MISSING_NETWORK).not.toMatch(errorsAbout("name", "n", "n"));
  expect(MISSING_NETWORK).not.toMatch(errorsAbout("network", "nope", "nope"));
  expect(MISSING_VOLUME).not.toMatch(errorsAbout("source", "d", "x"));
  expect(MISSING_VOLUME).toMatch(errorsOfDevice("d"));
  expect(MISSING_NETWORK).not.toMatch(errorsOfDevice("default"));
});

test("all times in the server's texts have the format of the console", () => {
  const shown = date("2027-01-04T08:00:00Z");
  for (const time of [
    "2027/01/04 08:00 UTC",
    "2027-01-04 08:00:00 UTC",
    "2027-01-04 08:00:00.123456789 +0000 UTC",
    "2027-01-04T08:00:00.123Z",
    "2027-01-04T10:00:00+02:00",
  ]) {
    expect(withDates(`Since ${time} (${time}).`)).toBe(`Since ${shown} (${shown}).`);
  }

  const day = new Date(2027, 0, 19).toLocaleDateString(undefined, { dateStyle: "medium" });
  expect(withDates("It expires on 2027-01-19")).toBe(`It expires on ${day}`);

  const names = 'Snapshots "2027-01-04T08:00:00Z" and daily-2027-01-04T08:00:00Z';
  expect(withDates(names)).toBe(names);
});
