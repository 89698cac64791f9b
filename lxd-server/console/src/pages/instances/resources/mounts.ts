// The folders at which an instance can mount a volume.

import type { Instance } from "../../../api/types";

/** Returns the reason why a volume cannot be mounted at a path, or an empty text. */
export function mountProblem(instance: Instance, typed: string): string {
  const wanted = typed.trim();
  if (!/^\/\S/.test(wanted)) {
    return wanted && "Enter a path such as /mnt/data.";
  }

  const [other] =
    Object.entries(instance.expanded_devices ?? {}).find(
      ([, { type, path }]) => type === "disk" && path && cleanPath(path) === cleanPath(wanted),
    ) ?? [];
  return other ? `The disk ${other} is already mounted there. Choose another folder.` : "";
}

/** Returns one spelling for all paths of a folder, such as `/mnt/data/` and `/mnt/./data`. */
function cleanPath(path: string): string {
  const segments: string[] = [];
  for (const segment of path.split("/")) {
    if (segment === "..") {
      segments.pop();
    } else if (segment !== "" && segment !== ".") {
      segments.push(segment);
    }
  }
  return segments.join("/");
}
