/** `watch`: prints events or passes them to a command. With -i, reads watch requests from stdin. */
import {
  isProgress,
  type Watch,
  type WatchEvent,
  WatchMultiplexer,
} from "../../../client/watch-multiplexer.ts";
import { goQuote, goQuoteList } from "../../../lib/go-quote.ts";
import { FlagError, type FlagValues, parseArgv } from "../../flags/flags.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, QuietExit } from "../exit.ts";
import { splitLine } from "../go-unquote.ts";
import { keyRange } from "../operations.ts";
import { goQuoteBytes } from "../print/go-bytes.ts";
import { eventNames } from "../print/simple.ts";
import { runChild } from "../run-child.ts";
import { watchFlags } from "./kv-flags.ts";

const badCount = "bad number of arguments";

export async function watch(call: CtlCall): Promise<undefined> {
  const { io, flags, words } = call;
  const fixed = fromVariables(io.env);
  if (flags.bool("interactive")) return interactive(call, fixed);
  const rest = words.slice(words.indexOf("watch") + 1);
  const request = requestFrom(rest, call.args, fixed);
  const watcher = new WatchMultiplexer(await call.client());
  await follow(call, startWatch(watcher, flags, request.keys), request.command);
  throw new Exit(ExitCode.interrupted, "watch is canceled by the server");
}

interface WatchArgs {
  readonly keys: readonly string[];
  readonly command: readonly string[];
}

/** Returns the key and range end from ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END, if set. */
function fromVariables(env: CtlCall["io"]["env"]): readonly string[] {
  const key = env["ETCDCTL_WATCH_KEY"] ?? "";
  const end = env["ETCDCTL_WATCH_RANGE_END"] ?? "";
  if (key === "" && end !== "") {
    badArguments(`ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=${goQuote(end)}`);
  }
  if (key === "") return [];
  return end === "" ? [key] : [key, end];
}

/** Splits the arguments into the keys to watch and the command after `--`. */
function requestFrom(words: readonly string[], args: readonly string[], fixed: readonly string[]): WatchArgs {
  const separator = words.indexOf("--");
  const command = separator < 0 ? [] : words.slice(separator + 1);
  if (separator >= 0 && command.length === 0) {
    badArguments(`${badCount} (found separator --, but no commands)`);
  }
  const keys = args.slice(0, args.length - command.length);
  if (keys.length > 0 && fixed.length > 0) badArguments(`${badCount} (found conflicting environment key)`);
  if (keys.length === 0 && fixed.length === 0) badArguments(badCount);
  return { keys: fixed.length > 0 ? fixed : keys, command };
}

function startWatch(watcher: WatchMultiplexer, flags: FlagValues, keys: readonly string[]): Watch {
  const isPrefix = flags.bool("prefix");
  if (keys.length === 2 && isPrefix) badArguments("`range_end` and `--prefix` are mutually exclusive");
  const args = keys.length === 2 ? keys : keys.slice(0, 1);
  const { key, range_end } = keyRange({ flags: onlyPrefix(isPrefix), args });
  return watcher.watch({
    key,
    rangeEnd: range_end,
    startRevision: flags.int("rev"),
    prevKv: flags.bool("prev-kv"),
    progressNotify: flags.bool("progress-notify"),
  });
}

function onlyPrefix(isPrefix: boolean): FlagValues {
  return parseArgv(isPrefix ? ["--prefix"] : [], [
    { name: "prefix", kind: "bool", default: false, usage: "" },
    { name: "from-key", kind: "bool", default: false, usage: "" },
  ]).values;
}

async function follow(call: CtlCall, events: Watch, command: readonly string[]): Promise<void> {
  for await (const event of events) {
    if (event.isCanceled) call.io.err(`watch was canceled (${event.error})\n`);
    if (isProgress(event)) call.io.out(`progress notify: ${event.header?.revision}\n`);
    await call.display("watch", event);
    if (command.length > 0) await runFor(call, event, command);
  }
}

/** Runs the command once per event, sequentially. */
async function runFor(
  { io }: CtlCall,
  { header, events }: WatchEvent,
  command: readonly string[],
): Promise<void> {
  for (const { type, kv } of events) {
    const { problem } = await runChild(command, {
      ...io.env,
      ETCD_WATCH_REVISION: String(header?.revision ?? 0n),
      ETCD_WATCH_EVENT_TYPE: goQuote(eventNames[type as 0 | 1]),
      ETCD_WATCH_KEY: goQuoteBytes(kv?.key ?? new Uint8Array(0)),
      ETCD_WATCH_VALUE: goQuoteBytes(kv?.value ?? new Uint8Array(0)),
    });
    if (problem === undefined) continue;
    io.err(`command ${goQuoteList(command)} error (${problem})\n`);
    throw new QuietExit(1);
  }
}

async function interactive(call: CtlCall, fixed: readonly string[]): Promise<undefined> {
  const { io } = call;
  const client = await call.client();
  const watcher = new WatchMultiplexer(client);
  const failed = Promise.withResolvers<never>();
  failed.promise.catch(() => {});

  const addWatch = (text: string, words: readonly string[]): void => {
    if (words.length === 0 && fixed.length === 0) {
      io.err(`Invalid command ${text} (command type or key is not provided)\n`);
      return;
    }

    const { flags, keys, command } = parseLine(words, fixed);
    try {
      const events = startWatch(watcher, flags, keys);
      follow(call, events, command).catch(failed.reject);
    } catch (error) {
      io.err(`Invalid command ${text} (${(error as Error).message})\n`);
    }
  };

  const execute = (text: string): void => {
    const [verb, ...words] = splitLine(text);
    if (verb === undefined) {
      io.err(`Invalid command: ${text} (watch and progress supported)\n`);
    } else if (verb === "progress") {
      watcher.requestProgress();
    } else if (verb === "watch") {
      addWatch(text, words);
    } else {
      io.err(`Invalid command ${text} (only support watch)\n`);
    }
  };

  for (;;) {
    const line = await Promise.race([io.readLine(), failed.promise]);
    if (line === undefined || !line.isComplete) {
      throw new Exit(ExitCode.invalidInput, "error reading watch request line: EOF");
    }
    execute(line.text);
  }
}

function parseLine(words: readonly string[], fixed: readonly string[]): WatchArgs & { flags: FlagValues } {
  try {
    const { values, args } = parseArgv(words, watchFlags);
    return { flags: values, ...requestFrom(words, args, fixed) };
  } catch (error) {
    if (error instanceof FlagError) return badArguments(error.message);
    throw error;
  }
}
