/** The commands available in transcripts. Each returns its output lines. */

import {
  type ConfChangeSingle,
  ConfChangeTransition,
  type ConfChangeType,
} from "../../../codec/conf-change.ts";
import type { Message } from "../../../codec/raftpb/message.ts";
import type { MemberId, RaftIndex } from "../../../lib/ids.ts";
import type { RaftConfig } from "../../config.ts";
import { messageName } from "../../message.ts";
import { describeConfig } from "../../reconfigure.ts";
import { Cluster } from "../cluster.ts";
import { toBytes } from "../machine.ts";
import { formatMember, formatMessage, formatProgress, formatReady } from "./format.ts";
import type { Arguments } from "./parse.ts";

/** The state of one transcript run. */
export class TranscriptEnv {
  #cluster: Cluster | undefined;
  /** Log lines emitted by the members since the current command started. */
  readonly #logLines: string[] = [];

  get cluster(): Cluster {
    if (this.#cluster === undefined) throw new Error("the transcript has no cluster yet");
    return this.#cluster;
  }

  set cluster(cluster: Cluster) {
    this.#cluster = cluster;
  }

  log(line: string): void {
    this.#logLines.push(line);
  }

  takeLogLines(): string[] {
    return this.#logLines.splice(0);
  }
}

type Command = (env: TranscriptEnv, args: Arguments) => string[];

const ok = ["ok"];

/**
 * Election timeouts are 10 ticks for member 1, 13 for member 2, and so on, so that elections do not collide.
 */
const staggered = (id: number) => (bound: number) => ((id - 1) * 3) % bound;

/** Runs a command and returns the log lines that it caused, followed by its own output. */
export function runCommand(env: TranscriptEnv, args: Arguments): string[] {
  const command = commands[args.name];
  if (command === undefined) throw new Error(`unknown command ${args.name}`);
  env.takeLogLines();
  const lines = command(env, args);
  const logLines = env.takeLogLines();
  return lines.length + logLines.length === 0 ? ok : [...logLines, ...lines];
}

const commands: Record<string, Command> = {
  /** cluster size=3 [learners=] [outsiders=] [logs=1:1,1,2/2:1] [prevote] [checkquorum] [max-entries=]... */
  cluster(env, { options, positional }) {
    const logs = Object.fromEntries(
      (options.get("logs") ?? "")
        .split("/")
        .filter((part) => part !== "")
        .map((part) => [part.split(":")[0], part.split(":")[1]!.split(",").map(Number)]),
    );
    const config = configFrom(env, positional, options);
    const [size, learners, outsiders] = ["size", "learners", "outsiders"].map((name) =>
      Number(options.get(name) ?? 0),
    );
    const sizes = { size: size!, learners: learners!, outsiders: outsiders! };
    env.cluster = new Cluster({ ...sizes, logs, config, randomOf: staggered });
    return [];
  },

  /** campaign 1 */
  campaign: (env, args) => each(env, args, (id) => env.cluster.node(id).campaign()),

  /** tick 1 5: ticks member 1 five times. */
  tick(env, { positional }) {
    env.cluster.tick(Number(positional[0]), Number(positional[1] ?? 1));
    return [];
  },

  /** pass 10: ticks all members 10 times, settling after each tick. */
  pass(env, { positional }) {
    env.cluster.advance(Number(positional[0]));
    return [];
  },

  /** propose 1 a b: member 1 proposes each text. */
  propose(env, { positional }) {
    const [id, ...texts] = positional;
    return texts.flatMap((text) => {
      const rejection = env.cluster.member(Number(id)).propose(text);
      return rejection === undefined ? [] : [`refused: ${rejection}`];
    });
  },

  /**
   * change 1 v4 l5 r1 [joint=explicit|implicit]: proposes a configuration change. An empty change leaves a
   * joint configuration.
   */
  change(env, { positional, options }) {
    const [id, ...parts] = positional;
    const joint = options.get("joint");
    const transition =
      joint === "explicit"
        ? ConfChangeTransition.jointExplicit
        : joint === "implicit"
          ? ConfChangeTransition.jointImplicit
          : ConfChangeTransition.auto;
    const change = { transition, changes: parts.map(parseChange), context: toBytes("") };
    const rejection = env.cluster.node(Number(id)).proposeConfChange(change);
    return rejection === undefined ? [] : [`refused: ${rejection}`];
  },

  /** ready 1 2: each member processes one Ready and starts its write. */
  ready(env, { positional }) {
    return positional.map(Number).flatMap((id) => {
      const member = env.cluster.member(id);
      if (!member.node.hasReady()) return [`${id} has nothing to do`];
      return indent(`${id} ready`, formatReady(member.takeReady()));
    });
  },

  /** persist 1 [all]: completes member 1's oldest write, or all of its writes. */
  persist(env, { positional }) {
    const member = env.cluster.member(Number(positional[0]));
    const lines: string[] = [];
    do {
      if (!member.persistNext()) return lines.length > 0 ? lines : ["nothing is being written"];
      lines.push(`durable: last=${member.disk.lastIndex} term=${member.disk.hardState?.term ?? 0}`);
    } while (positional[1] === "all");
    return lines;
  },

  /** work 1 2: each member processes all Readys and completes its writes. */
  work: (env, args) => each(env, args, (id) => env.cluster.work(id)),

  /** settle: runs all members and delivers messages until the cluster is quiescent. */
  settle(env) {
    env.cluster.settle();
    return [];
  },

  /** wire: prints the in-flight messages. */
  wire: (env) => env.cluster.wire.map(formatMessage),

  /** deliver [1>2] [type=MsgApp]: delivers the matching in-flight messages. */
  deliver(env, args) {
    const messages = env.cluster.take(matching(args));
    return messages.flatMap((message) => {
      env.cluster.deliverOne(message);
      return [formatMessage(message), ...env.takeLogLines().map((line) => `  ${line}`)];
    });
  },

  /** lose [1>2] [type=MsgApp]: drops the matching in-flight messages. */
  lose: (env, args) => env.cluster.take(matching(args)).map((message) => `lost ${formatMessage(message)}`),

  /** isolate 3; partition 1,2 3,4,5; heal */
  isolate(env, { positional }) {
    env.cluster.isolate(...positional.map(Number));
    return [];
  },
  partition(env, { positional }) {
    env.cluster.partition(...positional.map((group) => group.split(",").map(Number)));
    return [];
  },
  heal(env) {
    env.cluster.heal();
    return [];
  },

  /** crash 1 [survivors=1]; restart 1 */
  crash(env, { positional, options }) {
    env.cluster.member(Number(positional[0])).crash(Number(options.get("survivors") ?? 0));
    return [];
  },
  restart: (env, args) => each(env, args, (id) => env.cluster.member(id).restart()),

  /** transfer 1 2: asks member 1 to transfer leadership to member 2. */
  transfer(env, { positional }) {
    env.cluster.node(Number(positional[0])).transferLeader(BigInt(positional[1]!) as MemberId);
    return [];
  },

  /** read 2 a b: member 2 requests a read index for each context. */
  read(env, { positional }) {
    const [id, ...contexts] = positional;
    return contexts.flatMap((context) => {
      const rejection = env.cluster.node(Number(id)).readIndex(toBytes(context));
      return rejection === undefined ? [] : [`refused: ${rejection}`];
    });
  },

  /** unreachable 1 2: reports to member 1 that member 2 is unreachable. */
  unreachable(env, { positional }) {
    env.cluster.node(Number(positional[0])).reportUnreachable(BigInt(positional[1]!) as MemberId);
    return [];
  },

  /** snapshot-sent 1 3 ok|failed: reports the outcome of the snapshot from member 1 to member 3. */
  "snapshot-sent"(env, { positional }) {
    env.cluster
      .node(Number(positional[0]))
      .reportSnapshot(BigInt(positional[1]!) as MemberId, positional[2] === "ok");
    return [];
  },

  /** compact 1 [5]: compacts member 1's log up to the given index, or to its applied index. */
  compact(env, { positional }) {
    const member = env.cluster.member(Number(positional[0]));
    member.compact(Number(positional[1] ?? member.machine.index) as RaftIndex);
    return [`log begins at ${member.node.status().firstIndex}`];
  },

  /** state; progress 1; config 1 2; log 1 2; texts 1 2 */
  state: (env) => [...env.cluster.members.values()].map(formatMember),
  progress: (env, { positional }) => formatProgress(env.cluster.member(Number(positional[0]))),
  config: (env, { positional }) =>
    positional.map((id) => `${id}: ${describeConfig(env.cluster.node(Number(id)).confState)}`),
  log: (env, { positional }) =>
    positional.map((id) => {
      const { firstIndex } = env.cluster.node(Number(id)).status();
      return `${id}: from ${firstIndex}: ${env.cluster.terms(Number(id)).join(" ")}`;
    }),
  texts: (env, { positional }) =>
    positional.map((id) => [`${id}:`, ...env.cluster.member(Number(id)).machine.texts].join(" ")),
};

function each(_env: TranscriptEnv, { positional }: Arguments, run: (id: number) => void): string[] {
  for (const id of positional.map(Number)) run(id);
  return [];
}

function indent(title: string, lines: readonly string[]): string[] {
  return [title, ...lines.map((line) => `  ${line}`)];
}

/** Builds a message filter from `1>2`, `1>` or `>2`, and `type=`. All conditions must match. */
function matching({ positional, options }: Arguments): (message: Message) => boolean {
  const [from, to] = (positional[0] ?? ">").split(">");
  const type = options.get("type");
  return (message) =>
    (from === "" || `${message.from}` === from) &&
    (to === "" || `${message.to}` === to) &&
    (type === undefined || messageName(message.type) === type);
}

function parseChange(text: string): ConfChangeSingle {
  const type = "vrul".indexOf(text[0]!);
  if (type < 0) throw new Error(`unknown change ${text}`);
  return { type: type as ConfChangeType, nodeId: BigInt(text.slice(1)) as MemberId };
}

function configFrom(
  env: TranscriptEnv,
  positional: readonly string[],
  options: ReadonlyMap<string, string>,
): Partial<RaftConfig> {
  const number = (name: string, field: keyof RaftConfig) =>
    options.has(name) ? { [field]: Number(options.get(name)) } : {};
  return {
    preVote: positional.includes("prevote"),
    checkQuorum: positional.includes("checkquorum"),
    ...(positional.includes("stay-when-removed") ? { stepDownOnRemoval: false } : {}),
    keepEntries: 0,
    ...number("max-message-bytes", "maxMessageBytes"),
    ...number("max-inflight", "maxInflightMessages"),
    ...number("max-applying-bytes", "maxApplyingBytes"),
    logger: { debug() {}, info: (line) => env.log(line), warn: (line) => env.log(line) },
  };
}
