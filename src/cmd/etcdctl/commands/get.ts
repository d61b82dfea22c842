/** `get`: reads a key or a range of keys. */
import type { Client } from "../../../client/client.ts";
import { range, rangeStream } from "../../../client/methods/kv.ts";
import type { RangeResponse } from "../../../codec/gen/plain.ts";
import { parseTime, timeFormatHint } from "../../../lib/parse-time.ts";
import { revisionAt } from "../at-time.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, orExit } from "../exit.ts";
import { getRequest } from "../operations.ts";
import type { RangeBudget } from "../range-budget.ts";

export async function get(call: CtlCall): Promise<undefined> {
  const { flags } = call;
  const baseRequest = getRequest(call);
  const time = flags.string("at-time");
  if (time !== "" && flags.isGiven("rev")) {
    badArguments("`--at-time` and `--rev` cannot be set at the same time, choose one");
  }
  const timeMs = time === "" ? undefined : parseTime(time, Date.now());
  if (time !== "" && timeMs === undefined)
    badArguments(`--at-time ${JSON.stringify(time)} is not ${timeFormatHint}`);

  const options = await call.clientOptions();
  const budget = baseRequest.range_end === undefined ? undefined : await rangeBudget(call);
  const client = await call.connect({
    ...(budget && { maxReceiveBytes: budget.messageBytesMax }),
    ...options,
  });
  const revision =
    timeMs === undefined ? baseRequest.revision : await orExit(revisionAt(call, client, timeMs));
  const request = { ...baseRequest, revision };

  const read = flags.bool("stream") ? streamed : unary;
  const response = await orExit(read(call, client, request, budget));
  await print(call, response);
}

type GetRequest = ReturnType<typeof getRequest>;

/** Loaded on demand, because a single key always fits, and scripts read thousands of them. */
async function rangeBudget({ io, format }: CtlCall): Promise<RangeBudget> {
  const { RangeBudget } = await import("../range-budget.ts");
  return new RangeBudget((await io.spareMemory()).bytes(), format);
}

async function print(call: CtlCall, response: RangeResponse): Promise<void> {
  const { flags } = call;
  if (flags.bool("count-only") && call.format !== "fields") {
    badArguments("--count-only is only for `--write-out=fields`");
  }
  if (flags.bool("print-value-only")) {
    if (call.format !== "simple") badArguments("print-value-only is only for `--write-out=simple`");
    await call.display("values", response);
  } else await call.display("get", response);
}

async function unary(
  call: CtlCall,
  client: Client,
  request: GetRequest,
  budget: RangeBudget | undefined,
): Promise<RangeResponse> {
  const checkResponse = (message: Uint8Array): void => budget?.admitMessage(message);
  try {
    return await client.unary(range, request, { ...call.timeout, checkResponse });
  } catch (error) {
    throw budget?.explain(error) ?? error;
  }
}

/**
 * Reads with the RangeStream RPC, and merges the chunks into one response. As with etcdctl, a failure then
 * prints no keys, and a slow reader of the output cannot cause a timeout.
 *
 * Only if memory is short, the simple format prints the keys as they arrive, and the response has the rest.
 * The other formats start with the header, which is in the last chunk.
 */
async function streamed(
  call: CtlCall,
  client: Client,
  request: GetRequest,
  budget: RangeBudget | undefined,
): Promise<RangeResponse> {
  const merged: RangeResponse = { header: undefined, kvs: [], more: false, count: 0n };
  const stream = await client.serverStream(rangeStream, request, call.timeout);
  for await (const { range_response: part } of stream) {
    if (part === undefined) continue;

    const printsEarly = call.format === "simple" && budget?.isHalfUsed === true;
    if (printsEarly) await print(call, { ...merged, kvs: merged.kvs.splice(0) });
    else budget?.admitKeys(part.kvs);

    merged.header ??= part.header;
    merged.kvs.push(...part.kvs);
    merged.more ||= part.more;
    if (part.count !== 0n) merged.count = part.count;
  }
  return merged;
}
