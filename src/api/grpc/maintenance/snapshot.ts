/**
 * Maintenance.Snapshot: streams the store as a database file followed by its SHA-256. Each chunk is generated
 * after the previous one is sent, so a slow client does not increase memory use.
 */

import { createHash } from "node:crypto";
import { encodeSnapshotResponse } from "../../../codec/snapshot.ts";
import { formatGoDuration } from "../../../lib/go-duration.ts";
import { humanBytes } from "../../../lib/human-bytes.ts";
import type { Logger } from "../../../lib/logger.ts";
import { type DiskSteps, isPause } from "../../../lib/steps.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { checkAdmin } from "../../../state/auth/permission.ts";
import type { DatabaseSnapshot } from "../../../state/snapshot/database-snapshot.ts";
import { runRead } from "../../../transport/admission/backpressure.ts";
import { ReadReservation } from "../../../transport/admission/read-reservation.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import { withCaller } from "../caller.ts";
import { parse, serverStreaming, statusOf } from "../handler.ts";
import { keepAuthorized } from "../keep-authorized.ts";
import type { RpcMethod } from "../method.ts";
import type { MaintenanceSource } from "../server-view.ts";

export const snapshotMethod: RpcMethod<MaintenanceSource> = {
  path: "/etcdserverpb.Maintenance/Snapshot",
  access: "root",
  learnerServes: "all",
  handler: snapshotHandler,
};

/** What a snapshot's copy of a lease takes. */
const copiedLeaseBytes = 40;

function snapshotHandler(server: MaintenanceSource): SingleRequestHandler {
  return serverStreaming((call, message) => {
    parse("SnapshotRequest", message);
    const { state } = server.auth;
    withCaller(server, call, (caller) => {
      checkAdmin(state, caller);
      const release = keepAuthorized(server, call, caller, (current) => checkAdmin(state, current));
      const send = async () => {
        const snapshot = await openSnapshot(server, call);
        await new Promise<void>((resolve) => new SnapshotCall(server, call, snapshot, resolve).start());
        release();
      };
      server.heavyWork.run(call, send).catch((error: unknown) => call.fail(statusOf(error)));
    });
  });
}

/** The copy of the leases, users and roles blocks the store's writes, so it cannot pause for memory. */
async function openSnapshot(server: MaintenanceSource, call: GrpcCall): Promise<DatabaseSnapshot> {
  // The footprint counts each name and key twice.
  const copyBytes = copiedLeaseBytes * server.lessor.size + server.auth.state.footprint / 2;
  const release = await new Promise<() => void>((resolve, reject) => {
    server.heavyWork.reserve(call, copyBytes, resolve, reject);
  });

  try {
    return await server.maintenance.openSnapshot({
      isCancelled: () => call.cancelled,
      onCopied: release,
      onAborted: (error) => call.fail(statusOf(error)),
    });
  } finally {
    release();
  }
}

class SnapshotCall {
  readonly #server: MaintenanceSource;
  readonly #call: GrpcCall;
  readonly #snapshot: DatabaseSnapshot;
  readonly #version: Uint8Array;
  readonly #hash = createHash("sha256");
  readonly #startMs: number;
  readonly #reservation: ReadReservation;
  /** Called when the call has completed, failed or been cancelled. */
  readonly #onOver: () => void;
  #sentBytes = 0;
  #running = false;
  #ended = false;

  constructor(server: MaintenanceSource, call: GrpcCall, snapshot: DatabaseSnapshot, onOver: () => void) {
    this.#onOver = onOver;
    this.#server = server;
    this.#call = call;
    this.#reservation = new ReadReservation(call, 0);
    this.#snapshot = snapshot;
    this.#version = encodeUtf8(server.status.versions.storage);
    this.#startMs = server.clock.monotonicMs();
  }

  start(): void {
    this.#logger.info("sending database snapshot to client", this.#logFields());
    this.#call.onDrain(() => this.#run());
    this.#call.onCancel(() => {
      this.#snapshot.close();
      this.#onOver();
    });
    this.#run();
  }

  #run(): void {
    if (this.#running || this.#ended) return;
    this.#running = true;
    runRead(this.#server, {
      call: this.#call,
      reservation: this.#reservation,
      steps: this.#pump(),
      done: () => {
        this.#running = false;
        return !this.#ended;
      },
      failed: (error) => {
        this.#ended = true;
        this.#snapshot.close();
        this.#call.fail(statusOf(error));
      },
    });
  }

  /** Sends chunks until the stream applies backpressure or the snapshot is complete. */
  *#pump(): DiskSteps<void> {
    for (;;) {
      const { done, value: chunk } = this.#snapshot.chunks.next();
      if (done) return this.#end();
      if (isPause(chunk)) {
        yield chunk;
        continue;
      }
      this.#hash.update(chunk);
      this.#sentBytes += chunk.length;
      const remaining = this.#snapshot.totalBytes - this.#sentBytes;
      if (!this.#send(remaining, chunk)) return;
      yield undefined;
    }
  }

  /** Queues `blob` without copying it. Returns false under backpressure. */
  #send(remainingBytes: number, blob: Uint8Array): boolean {
    const [head, ...payload] = encodeSnapshotResponse(remainingBytes, blob, this.#version);
    return this.#call.writeSharedPayload(head, payload);
  }

  #end(): void {
    this.#ended = true;
    this.#snapshot.close();
    const checksum = this.#hash.digest();
    this.#logger.info("sending database sha256 checksum to client", {
      "total-bytes": this.#snapshot.totalBytes,
      "checksum-size": checksum.length,
    });
    this.#send(0, checksum);
    this.#call.end();
    this.#onOver();
    const took = formatGoDuration(this.#server.clock.monotonicMs() - this.#startMs);
    this.#logger.info("successfully sent database snapshot to client", { ...this.#logFields(), took });
  }

  get #logger(): Logger {
    return this.#server.logger.at("grpc");
  }

  #logFields() {
    const { totalBytes } = this.#snapshot;
    return {
      "total-bytes": totalBytes,
      size: humanBytes(totalBytes),
      "storage-version": this.#server.status.versions.storage,
    };
  }
}
