/** A server on a fake clock whose log can be stalled, and in-process calls to its routes. */

import { newWal, startTestServer, type TestServerOptions } from "../../../../test/framework/test-server.ts";
import { EtcdError } from "../../../codec/errors/etcd-error.ts";
import type { Wal } from "../../../storage/wal/wal.ts";
import type { Peer } from "../../../transport/grpc.ts";
import { joinParts, LocalCall } from "../../../transport/local/local-call.ts";
import { HealthStatus } from "../health/health-status.ts";
import { createRoutes } from "../services.ts";

export interface StartedCall {
  readonly call: LocalCall;
  /** Undefined while the call is open. */
  outcome: Uint8Array | EtcdError | undefined;
}

/** "open", "ok", or the reason or else the message of the error. */
export function stateOf({ outcome }: StartedCall): string {
  if (outcome instanceof EtcdError) return outcome.reason ?? outcome.message;
  return outcome === undefined ? "open" : "ok";
}

export async function startHeldServer(options: TestServerOptions = {}) {
  let unsynced: (() => void)[] | undefined;
  const wal: Wal = {
    sizeBytes: 0,
    save: (_batch, done) => (unsynced ? void unsynced.push(done) : queueMicrotask(() => done())),
    release: () => {},
    close: async () => {},
  };
  const test = await startTestServer({ openWal: newWal(wal), ...options });
  const routes = createRoutes(test.server, new HealthStatus());
  await test.pass(200);

  return {
    ...test,
    start(path: string, message: Uint8Array, peer: Peer = { address: "test", secure: false }): StartedCall {
      const call = new LocalCall(routes, { path, metadata: new Map(), peer });
      const started: StartedCall = { call, outcome: undefined };
      void call.invoke(message, (outcome) => {
        started.outcome = outcome instanceof EtcdError ? outcome : joinParts(outcome);
      });
      return started;
    },
    /** No further entry is committed until `resumeLog`. */
    stallLog(): void {
      unsynced = [];
    },
    async resumeLog(): Promise<void> {
      const writes = unsynced ?? [];
      unsynced = undefined;
      for (const done of writes) done();
      await test.pass(200);
    },
  };
}
