/** The platforms for which executables are built. */

export interface Target {
  /** Bun's name for the target. */
  readonly bun: string;
  /** The name in etcd's archive convention: Go's OS and architecture, plus a suffix for variants. */
  readonly name: string;
  /** Like etcd, use zip for every OS except Linux. */
  readonly archive: "tar.gz" | "zip";
  readonly isWindows: boolean;
}

const target = (bun: string, name: string): Target => ({
  bun,
  name,
  archive: name.startsWith("linux") ? "tar.gz" : "zip",
  isWindows: name.startsWith("windows"),
});

export const targets: readonly Target[] = [
  target("bun-linux-x64", "linux-amd64"),
  target("bun-linux-x64-musl", "linux-amd64-musl"),
  target("bun-linux-arm64", "linux-arm64"),
  target("bun-linux-arm64-musl", "linux-arm64-musl"),
  target("bun-darwin-arm64", "darwin-arm64"),
  target("bun-darwin-x64", "darwin-amd64"),
  target("bun-windows-x64", "windows-amd64"),
];

/**
 * Returns the named targets, or all targets if `names` is empty.
 * @throws Error if a name is unknown.
 */
export function chosenTargets(names: readonly string[]): readonly Target[] {
  if (names.length === 0) return targets;
  return names.map((name) => {
    const found = targets.find((candidate) => candidate.name === name);
    if (!found)
      throw new Error(`unknown target ${name}: expected one of ${targets.map((t) => t.name).join(", ")}`);
    return found;
  });
}

export interface Archive {
  readonly target: Target;
  /** The part of the file name between the version and the extension. */
  readonly name: string;
  readonly isAot: boolean;
}

/**
 * Returns a platform's archives. The first is its default, from which the Debian package and the image are
 * made.
 */
export const archivesOf = (target: Target, hasAot: boolean): Archive[] => [
  { target, name: target.name, isAot: hasAot },
  ...(hasAot ? [{ target, name: `${target.name}-jit`, isAot: false }] : []),
];
