/** Makes the log longer and leaves the store as it is, so that a load soon needs the next segment. */
import { statSync } from "node:fs";
import * as rpc from "../../../src/gen/etcdserverpb/rpc_pb.ts";
import { callOnce } from "../../support/cluster/calls.ts";
import type { ServerProcess } from "../../support/server-process.ts";
import { bytes } from "../crash/api.ts";
import { lastSegment } from "../crash/corruption-trials.ts";

/** Of a segment of the log, and of a request. */
const segmentBytes = 16 * 1024 * 1024;
const requestBytes = 1024 * 1024;

const types = { input: rpc.TxnRequestSchema, output: rpc.TxnResponseSchema };

/** A transaction whose condition does not hold is in the log with all that it would have written. */
async function fill({ url }: ServerProcess): Promise<void> {
  const condition = {
    key: bytes("none"),
    target: rpc.Compare_CompareTarget.VERSION,
    result: rpc.Compare_CompareResult.GREATER,
    targetUnion: { case: "version" as const, value: 0n },
  };
  const put = { key: bytes("none"), value: new Uint8Array(requestBytes).fill(120) };
  const success = [{ request: { case: "requestPut" as const, value: put } }];
  await callOnce(url, "KV/Txn", types, { compare: [condition], success });
}

/** Resolves when the next request of this kind needs another segment, or the one after it. */
export async function fillSegment(server: ServerProcess): Promise<void> {
  while (statSync(lastSegment(server.dataDir)).size < segmentBytes - 2 * requestBytes) await fill(server);
}

/** Goes on until the server is gone. */
export async function fillOn(server: ServerProcess): Promise<void> {
  while (server.exit === undefined) await fill(server).catch(() => undefined);
}
