/**
 * A stub server for upper-bounds.ts that responds to every transaction as if it had put a key, but stores nothing,
 * leaving only the cost of the client and HTTP/2. With `--log`, it syncs each batch of requests to a file
 * before responding. Accepts etcd's server flags.
 */
import { mkdirSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import type { GrpcCall, GrpcHandler } from "../src/transport/grpc.ts";
import { RpcServer } from "../src/transport/rpc-server.ts";

const flag = (name: string): string =>
  process.argv.find((arg) => arg.startsWith(`--${name}=`))?.split("=")[1] ?? "";

/**
 * An encoded TxnResponse: a header with all four fields, `succeeded`, and one PutResponse that contains only
 * a header.
 */
const response = Uint8Array.of(10, 8, 8, 1, 16, 1, 24, 1, 32, 1, 16, 1, 26, 6, 18, 4, 10, 2, 24, 1);

async function createLoggingHandler(file: string): Promise<GrpcHandler> {
  const log = await open(file, "w");
  let waiting: { readonly call: GrpcCall; readonly message: Uint8Array }[] = [];
  let isWriting = false;
  const writeAll = async () => {
    for (let batch = waiting; batch.length > 0; batch = waiting) {
      waiting = [];
      await log.writev(batch.map(({ message }) => message));
      await log.datasync();
      for (const { call } of batch) call.respond(response);
    }
    isWriting = false;
  };
  return {
    kind: "single",
    onRequest(call, message) {
      waiting.push({ call, message });
      if (isWriting) return;
      isWriting = true;
      setImmediate(() => void writeAll());
    },
  };
}

const dir = flag("data-dir");
mkdirSync(dir, { recursive: true });
const txn: GrpcHandler = process.argv.includes("--log")
  ? await createLoggingHandler(join(dir, "log"))
  : { kind: "single", onRequest: (call) => call.respond(response) };
const server = new RpcServer({
  routes: new Map([["/etcdserverpb.KV/Txn", txn]]),
  fetch: () => new Response('{"health":"true"}'),
  limits: {
    maxReceiveBytes: 2 ** 21,
    maxConcurrentStreams: 2 ** 31,
    keepaliveMinTimeMs: 5000,
    keepaliveIntervalMs: 0,
    keepaliveTimeoutMs: 0,
  },
});
await server.listen(flag("listen-client-urls"));
