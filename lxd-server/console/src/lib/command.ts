/** Options of a command. Empty and false ones are left out, and lists are repeated. */
export type Flags = Record<string, string | string[] | boolean | undefined>;

/** Quotes a word for a POSIX shell. */
export function quote(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** Returns a command line. `verb` consists of fixed words, and everything else is quoted. */
export function lxc(verb: string, operands: string[] = [], flags: Flags = {}): string {
  const options = Object.entries(flags).flatMap(([name, value]) => option(name, value));
  const needsSeparator = operands.some((operand) => /^-./.test(operand));
  const words = needsSeparator ? [...options, "--", ...operands] : [...operands, ...options];
  return ["lxc", verb, ...words.map(quote)].join(" ");
}

/** Returns keys as `key=value`. */
export function assignments(config: Record<string, string>): string[] {
  return Object.entries(config).map(([key, value]) => `${key}=${value}`);
}

/** Returns the keys that have a value. */
export function filled(config: Record<string, string>): Record<string, string> {
  return Object.fromEntries(Object.entries(config).filter(([, value]) => value !== ""));
}

function option(name: string, value: Flags[string]): string[] {
  if (!value) {
    return [];
  }
  if (value === true) {
    return [`--${name}`];
  }
  return [value]
    .flat()
    .flatMap((one) => (one.startsWith("-") ? [`--${name}=${one}`] : [`--${name}`, one]));
}
