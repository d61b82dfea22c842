/** The tools in this binary. One is selected by the executable's name or by the first argument. */

export type ProgramName = "server" | "ctl" | "utl" | "gateway" | "grpc-proxy" | "run" | "dev";

export interface Program {
  readonly name: ProgramName;
  /** The arguments to pass to the tool. */
  readonly args: readonly string[];
  /** True if the executable's name (etcd, etcdctl or etcdutl) selected the tool. */
  readonly isNamed: boolean;
}

const byName: Readonly<Record<string, ProgramName>> = { etcd: "server", etcdctl: "ctl", etcdutl: "utl" };
const byWord: Readonly<Record<string, ProgramName>> = {
  ctl: "ctl",
  etcdctl: "ctl",
  utl: "utl",
  etcdutl: "utl",
  gateway: "gateway",
  "grpc-proxy": "grpc-proxy",
};
/** etclite extensions, which are unavailable when the binary is invoked as etcd. */
const byOwnWord: Readonly<Record<string, ProgramName>> = { run: "run", dev: "dev" };

/**
 * Selects the tool to run. `argv0` is the executable's name or path, and `args` are the remaining arguments.
 */
export function pickProgram(argv0: string, args: readonly string[]): Program {
  const name = argv0
    .split(/[\\/]/)
    .at(-1)
    ?.replace(/\.exe$/i, "");
  const named = name !== undefined && Object.hasOwn(byName, name) ? byName[name] : undefined;
  // When invoked as etcdctl or etcdutl, all arguments belong to that tool, even "utl".
  if (named === "ctl" || named === "utl") return { name: named, args, isNamed: true };
  const [word = "", ...rest] = args;
  const words = named === undefined ? { ...byWord, ...byOwnWord } : byWord;
  const worded = Object.hasOwn(words, word) ? words[word] : undefined;
  return worded
    ? { name: worded, args: rest, isNamed: false }
    : { name: "server", args, isNamed: named === "server" };
}

/**
 * Returns true if the arguments start with a non-flag or consist of a single help or version flag. Not used
 * when the binary is invoked as etcd.
 */
export const isForPeople = ([first = "", ...others]: readonly string[]): boolean =>
  first !== "" && (!first.startsWith("-") || (others.length === 0 && /^(?:-h|-v|--?help)$/.test(first)));
