/** `diff`: lists the keys that differ between two revisions by merging two paginated range reads. */
import type { Client } from "../../../client/client.ts";
import type { KeyValue } from "../../../codec/gen/plain.ts";
import { goInt64 } from "../../../lib/go-number.ts";
import { ClusterConnection } from "../../../provision/cluster/connection.ts";
import { prefixRange, readRange } from "../../../provision/cluster/read-range.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, orExit } from "../exit.ts";
import { storedText } from "../print/stored-text.ts";
import { bytesOf, parseInteger } from "../words.ts";

export async function diff(call: CtlCall): Promise<undefined> {
  const { args } = call;
  if (args.length !== 1 && args.length !== 2) badArguments("diff takes one or two revisions");

  const [from, to = 0n] = args.map(parseRevision);
  const client = await call.client();
  const prefix = bytesOf(call.flags.string("prefix"));

  const older = rows(call, client, prefix, from!);
  const newer = rows(call, client, prefix, to);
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

async function compare({ io }: CtlCall, older: Rows, newer: Rows): Promise<void> {
  const line = (mark: string, ...chunks: readonly (Uint8Array | string)[]): void => {
    const shown = chunks.map((chunk) => (typeof chunk === "string" ? chunk : storedText(io, chunk)));
    io.out(Buffer.concat([mark, " ", ...shown, "\n"].map((chunk) => Buffer.from(chunk as string))));
  };

  let before = await nextOf(older);
  let after = await nextOf(newer);
  while (before !== undefined || after !== undefined) {
    const order = compareKeys(before, after);
    if (order < 0) {
      line("-", before!.key, " = ", before!.value);
      before = await nextOf(older);
    } else if (order > 0) {
      line("+", after!.key, " = ", after!.value);
      after = await nextOf(newer);
    } else {
      const isChanged = before!.mod_revision !== after!.mod_revision;
      if (isChanged) line("~", before!.key, " = ", before!.value, " -> ", after!.value);
      before = await nextOf(older);
      after = await nextOf(newer);
    }
  }
}

const nextOf = async (rows: Rows): Promise<KeyValue | undefined> => (await rows.next()).value;

/** The end of a listing sorts after every key. */
function compareKeys(a: KeyValue | undefined, b: KeyValue | undefined): number {
  if (a === undefined) return 1;
  if (b === undefined) return -1;
  return Buffer.compare(a.key, b.key);
}

async function* rows(call: CtlCall, client: Client, prefix: Uint8Array, revision: bigint): Rows {
  const connection = new ClusterConnection(client, call.flags.durationMs("command-timeout"));
  for await (const { kvs } of readRange(connection, prefixRange(prefix), revision)) yield* kvs;
  return undefined;
}
