/**
 * A command tree modelled on Go's cobra, which etcdctl and etcdutl use. It has the same usage texts and
 * errors, and accepts abbreviated command names.
 */
import { goQuote } from "../../lib/go-quote.ts";
import { editDistance } from "../../lib/near-miss.ts";
import { describeFlags, type Flag, FlagError, type FlagValues, parseArgv } from "./flags.ts";

/** A command's standard output and standard error. */
export interface CommandOutput {
  out(text: string): void;
  err(text: string): void;
  /** Whether `err` writes to a terminal that may show progress. */
  readonly isTerminal?: boolean;
}

export interface Command {
  /** The command name followed by its argument synopsis. */
  readonly use: string;
  readonly short: string;
  /** Replaces `short` in the command's own help. */
  readonly long?: string;
  /** Example lines, already indented. */
  readonly example?: string;
  /** The heading under which the parent command lists this one. */
  readonly group?: string;
  /** Omits the command from help output. */
  readonly isHidden?: boolean;
  /** Returns an error message if the arguments are invalid. It is printed with the usage. */
  readonly checkArgs?: (args: readonly string[], name: string) => string | undefined;
  readonly flags?: readonly Flag[];
  /** Passes the flags that the command does not define to `run`, among its arguments. */
  readonly keepsUnknownFlags?: boolean;
  /** Flags that all subcommands inherit. */
  readonly persistentFlags?: readonly Flag[];
  readonly commands?: readonly Command[];
  /** Resolves to the exit code. */
  readonly run?: (call: CommandCall) => Promise<number>;
}

/** Output differences between the command-line tools. */
export interface CommandStyle {
  /** Footer of the help text. If set, the help text also starts with the command's description. */
  readonly helpFooter?: string;
  /** Prints usage errors once instead of twice. */
  readonly isBrief?: boolean;
  /** The tool has no counterpart in etcd: it rejects abbreviated commands, and adds hints to flag errors. */
  readonly isNative?: boolean;
}

export interface CommandCall {
  readonly flags: FlagValues;
  readonly args: readonly string[];
  readonly output: CommandOutput;
  /** The complete command line. */
  readonly argv: readonly string[];
  /** Flags inherited from parent commands. */
  readonly inherited: readonly Flag[];
}

const helpFlag = (name: string): Flag => ({
  name: "help",
  short: "h",
  kind: "bool",
  default: false,
  usage: `help for ${name}`,
});

/** The commands from the root to the selected subcommand. */
type Path = readonly [Command, ...Command[]];

/** Runs the command selected by `argv`. Resolves to the exit code, which is 1 for an invalid command line. */
export async function runCommand(
  root: Command,
  argv: readonly string[],
  output: CommandOutput,
  style: CommandStyle = {},
): Promise<number> {
  const { path, rest } = find(root, argv, style.isNative);
  const command = path.at(-1)!;
  const known = [...flagsOf(path), helpFlag(nameOf(command))];

  const hasHelpFlag = rest.includes("-h") || rest.includes("--help");
  const isHelpCommand = path.length === 2 && nameOf(command) === "help";
  if (isHelpCommand && !hasHelpFlag) return showHelp(root, positional(rest, known), output, style);

  const parsed = tryParse(rest, known, command);
  const unknown = unknownCommandOf(path, positional(rest, known), parsed);
  if (unknown !== undefined) return rejectUnknown(path, unknown, output, style);

  if (parsed instanceof FlagError) return reject(describeError(parsed, style), path, output, style);

  const { values, args } = parsed;
  if (values.bool("help") || command.run === undefined) {
    output.out(helpText(path, style));
    return 0;
  }

  const problem = command.checkArgs?.(args, path.map(nameOf).join(" ")) ?? checkRequired(known, values);
  if (problem !== undefined) return reject(problem, path, output, style);

  return command.run({ flags: values, args, output, argv, inherited: inheritedFlags(path) });
}

type Parsed = ReturnType<typeof parseArgv> | FlagError;

function tryParse(argv: readonly string[], flags: readonly Flag[], { keepsUnknownFlags }: Command): Parsed {
  try {
    return parseArgv(argv, flags, keepsUnknownFlags);
  } catch (error) {
    if (error instanceof FlagError) return error;
    throw error;
  }
}

/** Returns pflag's message, followed by the hint. */
function describeError(error: FlagError, { isNative }: CommandStyle): string {
  const hint = isNative && error.hint ? `; ${error.hint}` : "";
  return error.message + hint;
}

/**
 * Returns the argument that should have named a subcommand of `path`. `words` are the arguments other than
 * flags.
 */
function unknownCommandOf(path: Path, words: readonly string[], parsed: Parsed): string | undefined {
  // cobra reports an unknown top-level command even with an invalid flag or with --help.
  if (path.length === 1 && words.length > 0) return words[0];
  if (parsed instanceof FlagError || parsed.values.bool("help")) return undefined;

  // For an unknown subcommand, cobra prints the help and exits with 0, which a script takes for success.
  const needsSubcommand = path.at(-1)!.run === undefined;
  return needsSubcommand ? parsed.args[0] : undefined;
}

/** Returns an error message if a required flag is missing. */
function checkRequired(flags: readonly Flag[], values: FlagValues): string | undefined {
  const missing = flags.filter(({ isRequired, name }) => isRequired && !values.isGiven(name));
  if (missing.length === 0) return undefined;

  const names = missing.map(({ name }) => goQuote(name)).join(", ");
  return `required flag(s) ${names} not set`;
}

/** Implements `help`. `argv` names the command to describe. */
function showHelp(
  root: Command,
  argv: readonly string[],
  output: CommandOutput,
  style: CommandStyle,
): number {
  const { path, rest } = find(root, argv);

  const isUnknownTopic = path.length === 1 && rest.length > 0;
  if (isUnknownTopic && style.helpFooter !== undefined) {
    const topics = rest.map((arg) => `\`${arg}\``).join(" ");
    output.err(`Unknown help topic [${topics}]\n${usageOf(path)}`);
  } else {
    output.out(helpText(path, style));
  }
  return 0;
}

function helpText(path: Path, { helpFooter }: CommandStyle): string {
  if (helpFooter === undefined) return usageOf(path);

  const { long, short } = path.at(-1)!;
  const description = (long ?? short).trimEnd();
  return `${description}\n\n${usageOf(path)}${helpFooter}`;
}

function reject(
  message: string,
  path: Path,
  output: CommandOutput,
  { isBrief = false }: CommandStyle,
): number {
  const repeated = isBrief ? "" : `Error: ${message}\n`;
  output.err(`Error: ${message}\n${usageOf(path)}\n${repeated}`);
  return 1;
}

/** Returns the arguments that are neither flags nor flag values. */
function positional(argv: readonly string[], flags: readonly Flag[]): string[] {
  const found: string[] = [];
  for (let i = 0; i < argv.length; i++) {
    const arg = argv[i]!;
    if (arg === "--") return found;
    if (arg.startsWith("-") && arg.length > 1) {
      if (takesNext(arg, flags)) i++;
    } else found.push(arg);
  }
  return found;
}

function rejectUnknown(
  path: Path,
  arg: string,
  output: CommandOutput,
  { isBrief = false }: CommandStyle,
): number {
  const name = path.map(nameOf).join(" ");
  const message = `unknown command ${goQuote(arg)} for ${goQuote(name)}${adviceFor(arg, path.at(-1)!)}`;
  output.err(`Error: ${message}\nRun '${name} --help' for usage.\n${isBrief ? "" : `Error: ${message}\n`}`);
  return 1;
}

/** Returns the end of the error for the unknown subcommand `arg`, which may be empty. */
function adviceFor(arg: string, parent: Command): string {
  const near = suggestCommands(arg, parent);
  if (near.length === 0) return "";
  return `\n\nDid you mean this?\n${near.map((name) => `\t${name}\n`).join("")}`;
}

/**
 * Suggests commands that start with `arg` or are within edit distance 2 of it. The distance must be less than
 * the name's length.
 */
function suggestCommands(arg: string, parent: Command): string[] {
  return (parent.commands ?? [])
    .filter(({ isHidden }) => !isHidden)
    .map(nameOf)
    .filter(
      (name) =>
        name.startsWith(arg.toLowerCase()) ||
        editDistance(arg.toLowerCase(), name) <= Math.min(2, name.length - 1),
    );
}

/** Resolves the subcommand path, skipping flags and their values. */
function find(root: Command, argv: readonly string[], isExact = false): { path: Path; rest: string[] } {
  let path: Path = [root];
  const rest: string[] = [];
  for (let i = 0; i < argv.length; i++) {
    const arg = argv[i]!;
    if (arg === "--") return { path, rest: [...rest, ...argv.slice(i)] };
    if (arg.startsWith("-") && arg.length > 1) {
      rest.push(arg);
      if (takesNext(arg, flagsOf(path)) && i + 1 < argv.length) rest.push(argv[++i]!);
      continue;
    }
    const next = childOf(path.at(-1)!, arg, isExact);
    if (next === undefined) return { path, rest: [...rest, ...argv.slice(i)] };
    path = [...path, next];
  }
  return { path, rest };
}

/** Whether the flag consumes the next argument as its value. Unknown flags are assumed to. */
function takesNext(arg: string, flags: readonly Flag[]): boolean {
  if (arg.includes("=") || arg === "-h" || arg === "--help") return false;
  const isLong = arg.startsWith("--");
  if (!isLong && arg.length > 2) return false;
  const flag = flags.find(({ name, short }) =>
    isLong ? name === arg.slice(2) : short !== undefined && arg === `-${short}`,
  );
  return flag === undefined || flag.kind !== "bool";
}

/** Returns the subcommand that `arg` names, in full or, unless `isExact`, by a unique prefix. */
function childOf(command: Command, arg: string, isExact: boolean): Command | undefined {
  const commands = command.commands ?? [];
  const named = commands.find((child) => nameOf(child) === arg);
  if (named !== undefined || isExact) return named;
  const matches = commands.filter((child) => !child.isHidden && nameOf(child).startsWith(arg));
  return matches.length === 1 ? matches[0] : undefined;
}

export function nameOf(command: Command): string {
  return command.use.split(" ", 1)[0]!;
}

/** Returns a command's own and inherited flags. */
function flagsOf(path: Path): Flag[] {
  return [...ownFlags(path), ...inheritedFlags(path)];
}

function ownFlags(path: Path): readonly Flag[] {
  const { flags = [], persistentFlags = [] } = path.at(-1)!;
  return [...flags, ...persistentFlags];
}

function inheritedFlags(path: Path): readonly Flag[] {
  return path.slice(0, -1).flatMap(({ persistentFlags = [] }) => persistentFlags);
}

function usageOf(path: Path): string {
  const command = path.at(-1)!;
  const name = path.map(nameOf).join(" ");
  const lines: string[] = ["Usage:\n"];
  if (command.run !== undefined) {
    const tail = command.use.slice(nameOf(command).length);
    const suffix = tail.includes("[flags]") || command.checkArgs !== undefined ? "" : " [flags]";
    lines.push(`  ${name}${tail}${suffix}\n`);
  }
  const listed = (command.commands ?? []).filter(({ isHidden }) => !isHidden);
  if (listed.length > 0) lines.push(`  ${name} [command]\n`);
  if (command.example !== undefined) lines.push(`\nExamples:\n${command.example}\n`);
  if (listed.length > 0) lines.push(listOf(listed));

  const own = path.length === 1 ? rootFlags(path) : [...ownFlags(path), helpFlag(nameOf(command))];
  const described = describeFlags(own);
  if (described !== "") lines.push(`\nFlags:\n${described}`);

  const inherited = describeFlags(inheritedFlags(path));
  if (inherited !== "") lines.push(`\nGlobal Flags:\n${inherited}`);
  if (listed.length > 0) {
    lines.push(`\nUse "${name} [command] --help" for more information about a command.\n`);
  }
  return lines.join("");
}

/** If all of the root command's flags are hidden, the help flag is hidden too. */
function rootFlags(path: Path): readonly Flag[] {
  const own = ownFlags(path);
  return own.every(({ isHidden }) => isHidden) ? [] : [...own, helpFlag(nameOf(path[0]))];
}

function listOf(commands: readonly Command[]): string {
  const width = Math.max(11, ...commands.map((child) => nameOf(child).length));
  const lineOf = (child: Command): string => `  ${nameOf(child).padEnd(width)} ${child.short}\n`;
  const groups = new Map<string, Command[]>();
  for (const child of commands) {
    const group = child.group ?? "Available Commands:";
    groups.set(group, [...(groups.get(group) ?? []), child]);
  }
  return [...groups].map(([title, children]) => `\n${title}\n${children.map(lineOf).join("")}`).join("");
}
