// Turns an error, which is often a chain such as "Failed to a: Failed to b: cause", into a sentence and a next step.

import { withDates } from "./format";

export interface Explanation {
  sentence: string;
  /** The next step. It is empty if the sentence contains one. */
  advice: string;
  /** The complete error. It is empty if the other parts have left nothing out. */
  details: string;
}

const RETRY = "Try again. If it fails again, check the overview for problems.";
/** The number of lines after the first above which they are the output of a program. */
const REMARKS_MAX = 3;

/** A colon, unless it is within quotes or parentheses. */
const SEPARATOR = /: (?=(?:[^"]*"[^"]*")*[^"]*$)(?![^(]*\))/;
/** A link of a chain that only says where the cause occurred. */
const CONTEXT =
  /^(failed|unable to|could not|error\b|invalid (config|devices)$|device validation failed|add \w+ info|restic failed$|(client\.)?(Stat|Head)$)|^\w+ \w* ?error\b/i;
/** A cause that needs its context to be understood. */
const BARE =
  /^[^A-Z]|\(os error \d+\)|^(No such|No space|Permission denied|Connection|Invalid argument|Operation not)/;
const DEVICE = /^(?:Device validation failed for|Failed .* device) (".*")$/;

/** The next steps for known causes. The first match applies. */
const ADVICE: [RegExp, string][] = [
  [/result is unknown/, "Check the page Activity before you try again."],
  [/^The server does not respond/, "Check your connection to the server, and try again."],
  [/^The session has ended/, "Log in again."],
  [/dynamically imported module/, "Reload the page."],
  [/^Wrong (name|password|code)/, "Check your input, and try again."],
  [/already used|has expired/, "Ask for a new one."],
  [/restic failed.*(\(40[13]\)|signature|Access (Key|Denied))/, "Check the login of the target."],
  [/unknown authority|UnknownIssuer/, "Enter the certificate of the server's CA."],
  [/not authorized|forbidden/i, "Ask an administrator for the permission."],
  [/no (quorum|majority|leader)|is offline/i, "Check the members on the page Cluster."],
  [/no space left|not enough (free )?(disk )?space/i, "Free some space, or enlarge the pool."],
  [/(forward|load balancer|address) .*already exists/i, "Choose another address."],
  [/already (exists|created)/i, "Choose another name."],
  [/(currently|still|that is) in use|is used by/i, "Remove it from the objects that use it first."],
  [/not empty|only empty/i, "Delete its contents first."],
  [
    /connection (refused|reset)|timed out|unreachable|no route to|dns error|failed to lookup/i,
    "Check the address, and that the members can reach it.",
  ],
  [/is (already|not) (running|stopped)/i, "Check the present status of the instance."],
  [/idmapped storage: No such file/, "Create the instance from an image."],
  [/lxc info --show-log|forkstart/, "Check the tab Log of the instance."],
  [/not found|does(n't| not) exist/i, "Check the name, and that the object still exists."],
  [/invalid|unknown|must|too (low|high|long|short)/i, "Correct the value, and try again."],
];

/** Explains an error. The fallback is the next step for an unknown cause. An empty one turns advice off. */
export function explain(message: string, fallback: string = RETRY): Explanation {
  const [chain = "", ...lines] = message.trim().split("\n");
  const sentence = shorten(chain);

  // The console appends its remarks, such as the advice of a step, so the last line always stays.
  const remarks = (lines.length > REMARKS_MAX ? lines.slice(-1) : lines).map(shorten);
  const hasAdvice = /[.;] [A-Za-z]/.test(sentence.replace(/"[^"]*"/g, ""));
  const known = ADVICE.find(([cause]) => cause.test(chain))?.[1];
  const advice = hasAdvice || fallback === "" ? undefined : (known ?? fallback);
  const isComplete = [sentence, ...remarks].join("\n") === message.trim();

  return {
    sentence: withDates(sentence),
    advice: withDates([...remarks, advice].filter(Boolean).join("\n")),
    details: isComplete ? "" : message,
  };
}

/** Keeps the cause of a chain, and at most one link that says what it is about. */
function shorten(chain: string): string {
  const links = chain.split(SEPARATOR);
  const contexts = links.slice(0, -1).filter((link) => CONTEXT.test(link) && !/[.;] /.test(link));
  const causes = links.filter((link) => !contexts.includes(link));

  const device = contexts.find((link) => DEVICE.test(link));
  const failed = contexts.filter((link) => /^(Failed|Unable|Could)/.test(link));
  const naming = failed.filter((link) => /["/\d]/.test(link) && !DEVICE.test(link)).at(-1);
  const afterwards = links[links.lastIndexOf(contexts.at(-1) ?? "") + 1] ?? "";
  const kept = naming ?? device ?? (BARE.test(afterwards) ? failed.at(-1) : undefined);

  return links
    .filter((link, index) => causes.includes(link) || index === links.indexOf(kept ?? ""))
    .map((link) => link.replace(DEVICE, "Device $1"))
    .join(": ")
    .replace(/ \(os error \d+\)/g, "")
    .replace(/This "\w+" entry already exists/, "This name already exists")
    .replace(
      /Failed to handle idmapped storage: No such file.*\/rootfs"/,
      "The instance has no root file system",
    );
}
