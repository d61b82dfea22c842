/**
 * Maintenance.Snapshot: streams the store as a database file followed by its SHA-256. Each chunk is generated
 * after the previous one is sent, so a slow client does not increase memory use.
 */

import { createHash } from "node:crypto";
import { encodeSnapshotResponse } from "../../../codec/snapshot.ts";
import type { Clock, Timer } from "../../../lib/clock.ts";
import { formatGoDuration } from "../../../lib/go-duration.ts";
import { humanBytes } from "../../../lib/human-bytes.ts";
import type { Logger } from "../../../lib/logger.ts";
import { type DiskSteps, isPause } from "../../../lib/steps.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { heldResponseBytesMax } from "../../../server/server-options.ts";
import { WorkSlots } from "../../../server/work-slots.ts";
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

/** A snapshot holds a few pages of history, and a copy of all leases, users and roles. */
const bytesPerSnapshot = 32 * 1024 * 1024;
const snapshotsWaitingMax = 1_024;
const stallMs = 30_000;

/** A client that has stopped reading, such as a suspended one, must not keep every later backup waiting. */
function untilOverOrStalled(clock: Clock, over: Promise<void>, sending: SnapshotCall): Promise<void> {
  return new Promise((resolve) => {
    const checkLater = (sentBytes: number): Timer =>
      clock.after(stallMs, () => {
        if (sending.sentBytes === sentBytes && sending.waitsForClient) resolve();
        else timer = checkLater(sending.sentBytes);
      });

    let timer = checkLater(sending.sentBytes);
    void over.then(() => {
      timer.cancel();
      resolve();
    });
  });
}

function snapshotHandler(server: MaintenanceSource): SingleRequestHandler {
  const fitting = Math.floor(heldResponseBytesMax(server.settings) / bytesPerSnapshot);
  const slots = new WorkSlots(Math.max(1, fitting), snapshotsWaitingMax);

  return serverStreaming((call, message) => {
    parse("SnapshotRequest", message);
    const reader = {
      isCancelled: () => call.cancelled,
      onAborted: (error: Error) => call.fail(statusOf(error)),
    };
    const { state } = server.auth;
    withCaller(server, call, (caller) => {
      checkAdmin(state, caller);
      const release = keepAuthorized(server, call, caller, (current) => checkAdmin(state, current));
      const send = async () => {
        if (call.cancelled) return;

        const snapshot = await server.maintenance.openSnapshot(reader);
        const over = Promise.withResolvers<void>();
        const sending = new SnapshotCall(server, call, snapshot, over.resolve);
        sending.start();
        await untilOverOrStalled(server.clock, over.promise.then(release), sending);
      };
      slots.run(send).catch((error: unknown) => call.fail(statusOf(error)));
    });
  });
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

  get sentBytes(): number {
    return this.#sentBytes;
  }

  /** On a slow host, reading the store can also take long between two chunks. */
  get waitsForClient(): boolean {
    return !this.#running || this.#reservation.isPaused;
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
