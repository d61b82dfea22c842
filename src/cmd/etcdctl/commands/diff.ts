/** `diff`: lists the keys that differ between two revisions by merging two paginated range reads. */
import type { Client } from "../../../client/client.ts";
import type { KeyValue } from "../../../codec/gen/plain.ts";
import { fromBinaryKey, toBinaryKey } from "../../../lib/binary-key.ts";
import { goInt64 } from "../../../lib/go-number.ts";
import { ClusterConnection } from "../../../provision/cluster/connection.ts";
import { outermost, prefixRange, readRange } from "../../../provision/cluster/read-range.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, orExit } from "../exit.ts";
import { type Json, jsonLine, messageJson } from "../print/go-json.ts";
import type { Chunk } from "../print/results.ts";
import { storedText } from "../print/stored-text.ts";
import { writeChunks } from "../print/write-chunks.ts";
import { bytesOf, parseInteger } from "../words.ts";

export async function diff(call: CtlCall): Promise<undefined> {
  const { args } = call;
  if (args.length !== 1 && args.length !== 2) badArguments("diff takes one or two revisions");

  const [from, to = 0n] = args.map(parseRevision);
  const client = await call.client();
  const given = call.flags.strings("prefix").map((prefix) => toBinaryKey(bytesOf(prefix)));
  const prefixes = given.length === 0 ? [""] : outermost(given);

  const older = rows(call, client, prefixes, from!);
  const newer = rows(call, client, prefixes, to);
  await orExit(compare(call, older, newer));
}

function parseRevision(arg: string): bigint {
  try {
    return parseInteger(arg, 10, goInt64);
  } catch (error) {
    return badArguments(`bad revision (${(error as Error).message})`);
  }
}

type Rows = AsyncGenerator<KeyValue, undefined, undefined>;

/** A key in the older and in the newer revision. At least one is defined. */
type Change = readonly [before: KeyValue | undefined, after: KeyValue | undefined];

function simpleLine({ io }: CtlCall, [before, after]: Change): Chunk[] {
  const mark = before === undefined ? "+" : after === undefined ? "-" : "~";
  const { key, value } = (before ?? after)!;
  const newValue = before && after ? [" -> ", storedText(io, after.value)] : [];
  return [mark, " ", storedText(io, key), " = ", storedText(io, value), ...newValue, "\n"];
}

function changeJson([before, after]: Change): Json {
  return {
    change: before === undefined ? "added" : after === undefined ? "deleted" : "modified",
    kv: after && messageJson("KeyValue", after),
    prev_kv: before && messageJson("KeyValue", before),
  };
}

async function compare(call: CtlCall, older: Rows, newer: Rows): Promise<void> {
  const isJson = call.format === "json";
  const print = (...change: Change): void =>
    writeChunks(call.io, isJson ? [jsonLine(changeJson(change))] : simpleLine(call, change));

  let before = await nextOf(older);
  let after = await nextOf(newer);
  while (before !== undefined || after !== undefined) {
    const order = compareKeys(before, after);
    if (order < 0) print(before, undefined);
    else if (order > 0) print(undefined, after);
    else if (before!.mod_revision !== after!.mod_revision) print(before, after);

    if (order <= 0) before = await nextOf(older);
    if (order >= 0) after = await nextOf(newer);
  }
}

const nextOf = async (rows: Rows): Promise<KeyValue | undefined> => (await rows.next()).value;

/** The end of a listing sorts after every key. */
function compareKeys(a: KeyValue | undefined, b: KeyValue | undefined): number {
  if (a === undefined) return 1;
  if (b === undefined) return -1;
  return Buffer.compare(a.key, b.key);
}

async function* rows(call: CtlCall, client: Client, prefixes: readonly string[], at: bigint): Rows {
  const connection = new ClusterConnection(client, call.flags.durationMs("command-timeout"));
  let revision = at;
  for (const prefix of prefixes) {
    for await (const page of readRange(connection, prefixRange(fromBinaryKey(prefix)), revision)) {
      revision = page.revision;
      yield* page.kvs;
    }
  }
  return undefined;
}
