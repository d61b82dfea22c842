/**
 * The commands that control a running `etclite dev`. Its terminal, its subcommands and the console all use
 * them.
 */
import { ConfigError } from "../../config/config.ts";
import type { EtcdCluster } from "../../embed/local-cluster/cluster.ts";
import type { MemberStatus } from "../../embed/local-cluster/options.ts";
import { formatGoDuration, parseGoDuration } from "../../lib/go-duration.ts";
import { shellWord } from "../../lib/shell-word.ts";

export interface Control {
  /** The name, followed by the arguments. Brackets mark an optional argument. */
  readonly use: string;
  readonly short: string;
  /** Resolves to the text to print, without a final newline. */
  readonly run: (cluster: EtcdCluster, ...args: string[]) => Promise<string> | string;
}

export const controls: readonly Control[] = [
  {
    use: "kill MEMBER",
    short: "Stops a member abruptly and resets its connections",
    run: async (cluster, target) => `${await cluster.kill(target)} is killed`,
  },
  {
    use: "pause MEMBER",
    short: "Suspends a member, so that its clients and peers hang",
    run: async (cluster, target) => `${await cluster.pause(target)} is paused`,
  },
  {
    use: "partition MEMBER",
    short: "Isolates a member from its peers; clients still reach it",
    run: async (cluster, target) => `${await cluster.partition(target)} is partitioned`,
  },
  {
    use: "delay MEMBER DURATION",
    short: "Delays everything that a member sends, for example by 200ms",
    run: async (cluster, target, duration) =>
      `${await cluster.delay(target, parseDelay(duration))} is delayed by ${duration}`,
  },
  {
    use: "restore [MEMBER]",
    short: "Removes the faults of a member, or of all members",
    run: async (cluster, target?: string) => {
      await cluster.restore(target);
      return target === undefined ? "all members are restored" : `${target} is restored`;
    },
  },
  {
    use: "status",
    short: "Lists the members and their faults",
    run: (cluster) => cluster.status().map(describeMember).join("\n"),
  },
  { use: "leader", short: "Waits for a leader and prints its name", run: (cluster) => cluster.leader() },
  {
    use: "env",
    short: "Prints the shell commands that set the variables for clients",
    run: (cluster) => exportCommands(cluster.env).join("\n"),
  },
];

export const memberHelp = 'MEMBER is a name such as m1, or "leader" or "follower".';

const nameOf = ({ use }: Control): string => use.split(" ", 1)[0]!;

/** Returns the error message for a command that does not exist. */
export const unknownControl = (name: string | undefined): string =>
  `unknown command ${JSON.stringify(name)}, expected ${controls.map(nameOf).join(", ")}`;

/**
 * Runs a command and resolves to its output.
 * @throws ConfigError if the command is invalid or does not apply to the cluster.
 */
export async function runControl(cluster: EtcdCluster, [name, ...args]: readonly string[]): Promise<string> {
  const control = controls.find((known) => nameOf(known) === name);
  if (control === undefined) throw new ConfigError(unknownControl(name));
  const parameters = control.use.split(" ").slice(1);
  const required = parameters.filter((parameter) => !parameter.startsWith("["));
  if (args.length < required.length || args.length > parameters.length)
    throw new ConfigError(`expected: ${control.use}`);
  return control.run(cluster, ...args);
}

function parseDelay(text: string): number {
  try {
    return parseGoDuration(text);
  } catch {
    throw new ConfigError(`the delay is ${JSON.stringify(text)}, but must be a duration such as 200ms or 2s`);
  }
}

function describeMember({ name, endpoint, state, isLeader, isPartitioned, delayMs }: MemberStatus): string {
  const details = [
    state,
    isLeader && "leader",
    isPartitioned && "partitioned",
    delayMs > 0 && `delayed by ${formatGoDuration(delayMs)}`,
  ];
  return `${name}  ${endpoint}  ${details.filter(Boolean).join(", ")}`;
}

/** Returns one POSIX shell command per variable. */
export function exportCommands(env: Readonly<Record<string, string>>): string[] {
  return Object.entries(env).map(([name, value]) => `export ${name}=${shellWord(value)}`);
}
