/** Grows the WAL without changing the store, so that the workload soon triggers a segment rollover. */
import { statSync } from "node:fs";
import * as rpc from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { bytesOf, TestClient } from "../../framework/test-client.ts";
import { lastSegment } from "../crash/corruption-trials.ts";

/** Size of a WAL segment. */
const segmentBytes = 16 * 1024 * 1024;
const requestBytes = 1024 * 1024;

/** Sends a transaction whose comparison fails. It is written to the WAL in full but changes no keys. */
export async function fill({ url }: Pick<ServerProcess, "url">): Promise<void> {
  const condition = {
    key: bytesOf("none"),
    target: rpc.Compare_CompareTarget.VERSION,
    result: rpc.Compare_CompareResult.GREATER,
    targetUnion: { case: "version" as const, value: 0n },
  };
  const put = { key: bytesOf("none"), value: new Uint8Array(requestBytes).fill(120) };
  const success = [{ request: { case: "requestPut" as const, value: put } }];
  await new TestClient(url).call(rpc.KV.method.txn, { compare: [condition], success });
}

/** Fills the current WAL segment until it is within two requests of rolling over. */
export async function fillSegment(server: ServerProcess): Promise<void> {
  while (statSync(lastSegment(server.dataDir)).size < segmentBytes - 2 * requestBytes) await fill(server);
}

/** Keeps filling the WAL until the server exits. */
export async function fillUntilExit(server: ServerProcess): Promise<void> {
  while (server.exit === undefined) await fill(server).catch(() => undefined);
}
