/** `get`: reads a key or a range of keys. */
import { range, rangeStream } from "../../../client/methods/kv.ts";
import type { RangeResponse } from "../../../codec/gen/plain.ts";
import { parseTime, timeFormatHint } from "../../../lib/parse-time.ts";
import { revisionAt } from "../at-time.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, orExit } from "../exit.ts";
import { getRequest } from "../operations.ts";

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
  const client = await call.client();
  const revision =
    timeMs === undefined ? baseRequest.revision : await orExit(revisionAt(call, client, timeMs));
  const request = { ...baseRequest, revision };
  const response = await orExit(
    flags.bool("stream") ? streamed(call, client, request) : client.unary(range, request, call.timeout),
  );
  if (flags.bool("count-only") && call.format !== "fields") {
    badArguments("--count-only is only for `--write-out=fields`");
  }
  if (flags.bool("print-value-only")) {
    if (call.format !== "simple") badArguments("print-value-only is only for `--write-out=simple`");
    await call.display("values", response);
  } else await call.display("get", response);
}

type GetRequest = ReturnType<typeof getRequest>;
type ConnectedClient = Awaited<ReturnType<CtlCall["client"]>>;

/** Reads with the RangeStream RPC and merges the chunks into one response. */
async function streamed(call: CtlCall, client: ConnectedClient, request: GetRequest): Promise<RangeResponse> {
  const merged: RangeResponse = { header: undefined, kvs: [], more: false, count: 0n };
  for await (const { range_response: part } of await client.serverStream(
    rangeStream,
    request,
    call.timeout,
  )) {
    if (part === undefined) continue;
    merged.header ??= part.header;
    merged.kvs.push(...part.kvs);
    merged.more ||= part.more;
    if (part.count !== 0n) merged.count = part.count;
  }
  return merged;
}
