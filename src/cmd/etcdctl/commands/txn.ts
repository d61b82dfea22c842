/**
 * `txn`: reads the comparisons, success requests and failure requests from stdin, separated by blank lines.
 */
import { txn as method } from "../../../client/methods/kv.ts";
import type { Compare, RequestOp } from "../../../codec/gen/plain.ts";
import type { PlainInit } from "../../../codec/services.ts";
import { goQuote } from "../../../lib/go-quote.ts";
import { type Command, runCommand } from "../../flags/command.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";
import { splitLine, takeQuoted } from "../go-unquote.ts";
import type { CtlIo } from "../io.ts";
import { delRequest, getRequest, type ParsedArgs, putRequest } from "../operations.ts";
import { bytesOf, parseInteger } from "../words.ts";
import * as definitions from "./kv-flags.ts";

export async function txn(call: CtlCall): Promise<undefined> {
  const { io, flags } = call;
  if (call.args.length > 0) badArguments("txn command does not accept argument");
  const client = await call.client();
  const prompt = (text: string): void => {
    if (flags.bool("interactive")) io.out(`${text}\n`);
  };
  prompt("compares:");
  const compare = (await paragraph(io)).map(compareFrom);
  prompt("success requests (get, put, del):");
  const success = await requests(io);
  prompt("failure requests (get, put, del):");
  const failure = await requests(io);
  await call.display("txn", await orExit(client.unary(method, { compare, success, failure })));
}

/**
 * Go's white space, and a leading byte order mark. Without the lookbehind, each space of a long run inside
 * the line would start another scan of that run.
 */
const outerSpace = /^[\p{White_Space}\ufeff]+|(?<!\p{White_Space})\p{White_Space}+$/gu;

const trimmed = (text: string): string => text.replace(outerSpace, "");

/**
 * Reads lines up to a blank one.
 * @throws Exit if the input ends first.
 */
async function paragraph(io: CtlIo): Promise<string[]> {
  const lines: string[] = [];
  for (;;) {
    const line = await io.readLine();
    if (line === undefined || !line.isComplete) throw new Exit(ExitCode.invalidInput, "EOF");
    const text = trimmed(line.text);
    if (text === "") return lines;
    lines.push(text);
  }
}

async function requests(io: CtlIo): Promise<PlainInit<RequestOp>[]> {
  const all: PlainInit<RequestOp>[] = [];
  for (const line of await paragraph(io)) all.push(await requestFrom(io, line));
  return all;
}

const invalid = (message: string): never => {
  throw new Exit(ExitCode.invalidInput, message);
};

/** Parses a get, put or del line, which accepts the same flags as the command. */
async function requestFrom(io: CtlIo, line: string): Promise<PlainInit<RequestOp>> {
  const words = splitLine(line);
  if (words.length < 2) return invalid(`invalid txn compare request: ${line}`);
  let request: PlainInit<RequestOp> | undefined;
  const make =
    (from: (words: ParsedArgs) => Promise<PlainInit<RequestOp>>): NonNullable<Command["run"]> =>
    async (call) => {
      request = await from(call);
      return 0;
    };
  const commands: readonly Command[] = [
    {
      use: definitions.putUse,
      short: definitions.putShort,
      flags: definitions.putFlags,
      run: make(async (call) => ({ request_put: await putRequest(call, io) })),
    },
    {
      use: definitions.getUse,
      short: definitions.getShort,
      flags: definitions.getFlags,
      run: make(async (call) => ({ request_range: getRequest(call) })),
    },
    {
      use: definitions.delUse,
      short: definitions.delShort,
      flags: definitions.delFlags,
      run: make(async (call) => ({ request_delete_range: await delRequest(call, io) })),
    },
  ];
  await runCommand({ use: "", short: "", commands }, words, { out() {}, err() {} }, { isBrief: true });
  return request ?? invalid(`invalid txn request: ${line}`);
}

const results: Readonly<Record<string, number>> = { "=": 0, ">": 1, "<": 2, "!=": 3 };

/** Parses `target("key") op "value"`. */
function compareFrom(line: string): PlainInit<Compare> {
  const bracket = line.indexOf("(");
  if (bracket < 0) return invalid(`malformed comparison: ${line}`);
  const target = line.slice(0, bracket);
  const { key, op, value } = parseComparison(line, target, line.slice(bracket + 1));
  const result = Object.hasOwn(results, op) ? results[op] : undefined;
  if (result === undefined) return invalid(`malformed comparison: ${line} (unknown operator ${op})`);
  const base = { key: bytesOf(key), result };
  const number = (): bigint => {
    try {
      return parseInteger(value, 10);
    } catch {
      return invalid(`invalid txn compare request: ${line}`);
    }
  };
  switch (target) {
    case "ver":
    case "version":
      return { ...base, target: 0, version: number() };
    case "c":
    case "create":
      return { ...base, target: 1, create_revision: number() };
    case "m":
    case "mod":
      return { ...base, target: 2, mod_revision: number() };
    case "val":
    case "value":
      return { ...base, target: 3, value: bytesOf(value) };
    case "lease":
      return { ...base, target: 4, lease: leaseOf(line, value) };
    default:
      return invalid(`malformed comparison: ${line} (unknown target ${target})`);
  }
}

/** Lease IDs are hexadecimal, as in the other commands. */
function leaseOf(line: string, value: string): bigint {
  try {
    return parseInteger(value, 16);
  } catch {
    return invalid(`invalid txn compare request: ${line}`);
  }
}

function parseComparison(
  line: string,
  target: string,
  text: string,
): { key: string; op: string; value: string } {
  const key = takeQuoted(text);
  const op = key === undefined ? null : /^\)\s*(\S+)/.exec(key.rest);
  const value = op === null ? undefined : takeQuoted(key!.rest.slice(op[0].length));
  if (key !== undefined && op !== null && value !== undefined) {
    return { key: key.value, op: op[1]!, value: value.value };
  }
  const got = `${target}(${goQuote(key?.value ?? "")}) ${op?.[1] ?? ""} ${goQuote("")}`;
  return invalid(`malformed comparison: ${line}; got ${got}`);
}
