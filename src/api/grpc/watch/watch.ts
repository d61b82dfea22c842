/** Watch.Watch: multiplexes any number of watches on one stream. */

import { EtcdError, hasReason } from "../../../codec/errors/etcd-error.ts";
import { errors, goStatusText } from "../../../codec/errors/table.ts";
import { encode } from "../../../codec/messages.ts";
import { decodeWatchRequest, type WatchCreateRequest, WatchFilter } from "../../../codec/watch.ts";
import type { Timer } from "../../../lib/clock.ts";
import type { Metrics } from "../../../lib/metrics.ts";
import type { Caller } from "../../../state/auth/caller.ts";
import { checkRange, isAdmin, mayRead } from "../../../state/auth/permission.ts";
import type { WatchHub } from "../../../state/mvcc/watch/watch-hub.ts";
import { type WatchStream, watcherBytes } from "../../../state/mvcc/watch/watch-stream.ts";
import type { Account } from "../../../transport/admission/account.ts";
import { AdmittedRequest } from "../../../transport/admission/backpressure.ts";
import type { GrpcCall, StreamRequestHandler } from "../../../transport/grpc.ts";
import { auditDenial, callerOf, pinStreamStart } from "../caller.ts";
import { statusOfStream } from "../handler.ts";
import { keepAuthorized } from "../keep-authorized.ts";
import type { RpcStreamMethod } from "../method.ts";
import type { WatchService } from "../server-view.ts";
import { WatchResponseWriter } from "./response-writer.ts";

export const watchMethod: RpcStreamMethod<WatchService> = {
  path: "/etcdserverpb.Watch/Watch",
  access: "in the handler",
  keptBytes: 512,
  // A learner never notices that it has lost its leader, so its watches would fall silent. But etcd's
  // rejection ends a watch for good, which must not happen to the clients of a member that replaces its lost
  // data by itself.
  learnerServes: "if self-promoting",
  handler: watchHandler,
};

function watchHandler(server: WatchService): StreamRequestHandler {
  return {
    kind: "stream",
    open(call) {
      return new WatchHandler(server, call);
    },
  };
}

/** Substituted for an empty key. */
const smallestKey = Uint8Array.of(0);
/** Errors that etcd passes on as the cancel reason. It reports all others as permission denied. */
const reportedErrors = ["invalidAuthToken", "authOldRevision", "userEmpty"] as const;

class WatchHandler {
  readonly #server: WatchService;
  readonly #call: GrpcCall;
  readonly #pinnedCall: ReturnType<typeof pinStreamStart>;
  readonly #responses: WatchResponseWriter;
  readonly #stream: WatchStream;
  /** The user who requested the latest watch, for the audit log. */
  #username: string | undefined;
  /** Whether the stream is registered for permission changes. */
  #isRegistered = false;
  #progressTimer: Timer | undefined;
  /** The memory of the watchers that is charged to the connection. */
  #chargedBytes = 0;
  /** Requests received while an earlier request waits for memory, or for its token to be verified. */
  #waiting: Uint8Array[] | undefined;
  #cancelMemoryWait: (() => void) | undefined;

  constructor(server: WatchService, call: GrpcCall) {
    this.#server = server;
    this.#call = call;
    this.#pinnedCall = pinStreamStart(server, call);
    const resume = () => {
      if (!this.#responses.flush()) return;
      if (this.#waiting === undefined) call.resume();
      this.#stream.drained();
    };
    this.#responses = new WatchResponseWriter(server, call, resume, () => this.#close());
    this.#stream = server.watchHub.openStream(this.#responses);
    call.onDrain(resume);
    call.onCancel(() => this.#close());
    call.sendHeaders();
  }

  onMessage(message: Uint8Array): void {
    if (this.#stream.closed) return;
    if (this.#waiting !== undefined) {
      this.#waiting.push(message);
      return;
    }
    try {
      this.#handle(message);
    } catch (error) {
      this.#close();
      this.#call.fail(statusOfStream(error));
    }
  }

  /** A client that has finished sending still receives events. */
  onHalfClose(): void {}

  /** A watcher that resumes at its last event would fail if that revision has been compacted since. */
  beforeEnd(): void {
    if (!this.#stream.closed) this.#stream.notifyProgress();
  }

  #handle(message: Uint8Array): void {
    const request = decodeWatchRequest(message);
    switch (request.kind) {
      case "create":
        this.#createIfAllowed(request.create, message.length);
        break;
      case "cancel":
        if (this.#stream.cancel(request.watchId)) this.#responses.canceled(request.watchId);
        this.#syncCharge();
        break;
      case "progress":
        this.#stream.requestProgress();
        break;
      case "none":
        return;
    }
    // Backpressure: stop reading requests while the client is not reading responses.
    if (this.#responses.isFull || !this.#responses.hasCapacity()) this.#call.pause();
  }

  /**
   * A create request takes four steps: identify the caller, authorize the range, reserve memory, and start
   * the watcher. The first and the third may have to wait. Later requests then wait too, so that they are
   * handled in order.
   */
  #createIfAllowed(create: WatchCreateRequest, bytes: number): void {
    const pending = this.#identifyAndCreate(create, true);
    if (pending !== undefined) this.#pauseFor(pending, bytes);
  }

  /**
   * Returns a promise if the request has to wait.
   * @param mustReserve False if `#waitForMemory` has already reserved the watcher's memory.
   */
  #identifyAndCreate(create: WatchCreateRequest, mustReserve: boolean): Promise<void> | undefined {
    if (!this.#server.auth.enabled) return this.#reserveAndStart(create, undefined, mustReserve);
    try {
      const caller = callerOf(this.#server, this.#pinnedCall);
      if (!(caller instanceof Promise)) return this.#authorizeAndCreate(create, caller, mustReserve);
      return caller
        .then((known) => this.#authorizeAndCreate(create, known, mustReserve))
        .catch((error: unknown) => this.#reject(create, error));
    } catch (error) {
      this.#reject(create, error);
      return undefined;
    }
  }

  #pauseFor(pending: Promise<void>, bytes: number): void {
    this.#waiting = [];
    this.#call.pause();

    // The request stays in memory while it waits. It is charged as urgent, because it has already been
    // accepted.
    const { account } = this.#call.peer;
    const request = account && AdmittedRequest.of(account, bytes, true);
    pending
      .catch((error: unknown) => this.#call.fail(statusOfStream(error)))
      .finally(() => {
        request?.release();
        const waiting = this.#waiting ?? [];
        this.#waiting = undefined;
        this.#syncCharge();

        // One of these requests may have to wait in turn, which sets `#waiting` again and queues the rest.
        for (const message of waiting) this.onMessage(message);
        if (this.#waiting === undefined) this.#call.resume();
      });
  }

  /**
   * Authorizes the range that will actually be watched: a range end of one zero byte means all keys from
   * `key` on, not a single key.
   */
  #authorizeAndCreate(create: WatchCreateRequest, caller: Caller | undefined, mustReserve: boolean) {
    if (this.#stream.closed) return undefined;
    this.#username = caller?.username;
    const key = create.key.length === 0 ? smallestKey : create.key;

    // A negative revision creates no watcher: `WatchStream.create` rejects it as compacted, whatever the
    // caller may read.
    if (create.startRevision >= 0) checkRange(this.#server.auth.state, caller, key, create.rangeEnd);
    return this.#reserveAndStart(create, caller, mustReserve);
  }

  /**
   * Cancels the watches that `caller` may no longer read; the others on the stream continue.
   * @throws EtcdError `permissionDenied` if none is left, which ends the stream.
   */
  #cancelDenied(caller: Caller): void {
    const { state } = this.#server.auth;
    if (isAdmin(state, caller)) return;
    const denied = [...this.#stream.ranges()].filter(
      ({ key, rangeEnd }) => !mayRead(state, caller, key, rangeEnd),
    );
    if (denied.length === 0) return;
    const error = errors.permissionDenied();
    if (denied.length === this.#stream.size) throw error;
    this.#username = caller.username;
    for (const range of denied) {
      this.#stream.cancel(range.id);
      this.#auditDenial(range, error);
      this.#responses.canceled(range.id, goStatusText(error));
    }
    this.#syncCharge();
  }

  #auditDenial({ key, rangeEnd }: Pick<WatchCreateRequest, "key" | "rangeEnd">, error: unknown): void {
    if (this.#server.audit === undefined) return;
    const { path, metadata, peer } = this.#call;
    const request = encode("WatchRequest", { create_request: { key, range_end: rangeEnd } });
    auditDenial(this.#server, { path, metadata, peer, request }, this.#username, EtcdError.from(error));
  }

  #reject(create: WatchCreateRequest, error: unknown): void {
    if (this.#stream.closed) return;
    this.#auditDenial(create, error);
    const known = error instanceof EtcdError && hasReason(error, ...reportedErrors);
    this.#responses.rejected(goStatusText(known ? error : errors.permissionDenied()));
  }

  #reserveAndStart(
    create: WatchCreateRequest,
    caller: Caller | undefined,
    mustReserve: boolean,
  ): Promise<void> | undefined {
    const { account } = this.#call.peer;
    if (account !== undefined && mustReserve) {
      const bytes = watcherBytes(create.key, create.rangeEnd);
      if (!account.tryKeep(bytes)) return this.#waitForMemory(account, create, bytes);
      this.#chargedBytes += bytes;
    }
    this.#start(create, caller);
    this.#syncCharge();
    return undefined;
  }

  /** The request is authorized again afterwards, because permissions may change meanwhile. */
  #waitForMemory(account: Account, create: WatchCreateRequest, bytes: number): Promise<void> | undefined {
    const rejectWatch = () => this.#responses.rejected(account.reject("watcher").message);
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const cancel = account.waitToKeep(bytes, resolve);
    if (cancel === undefined) {
      rejectWatch();
      return undefined;
    }

    this.#cancelMemoryWait = () => {
      cancel();
      resolve(false);
    };
    return promise.then((isKept) => {
      this.#cancelMemoryWait = undefined;
      if (isKept) this.#chargedBytes += bytes;
      if (this.#stream.closed) return undefined;
      if (isKept) return this.#identifyAndCreate(create, false);

      rejectWatch();
      return undefined;
    });
  }

  #start(create: WatchCreateRequest, caller: Caller | undefined): void {
    const { filters, startRevision } = create;
    if (startRevision > 0 && startRevision <= this.#server.store.revision) this.#responses.expectReplay();
    const created = this.#stream.create({
      ...create,
      noPut: filters.includes(WatchFilter.noPut),
      noDelete: filters.includes(WatchFilter.noDelete),
    });
    if ("cancelReason" in created) {
      this.#responses.rejected(created.cancelReason);
      return;
    }
    this.#responses.created(created.id);
    if (!this.#isRegistered) {
      this.#isRegistered = true;
      keepAuthorized(this.#server, this.#call, caller, (current) => this.#cancelDenied(current));
    }
    if (create.progressNotify) this.#scheduleProgress();
  }

  /**
   * Adds up to 10% jitter, so that streams opened together do not send their progress notifications together.
   */
  #scheduleProgress(): void {
    if (this.#progressTimer) return;
    const server = this.#server;
    this.#progressTimer = server.clock.after(
      server.settings.watchProgressIntervalMs * (1 + server.jitter() / 10),
      () => {
        this.#progressTimer = undefined;
        if (this.#stream.closed) return;
        this.#stream.tick();
        this.#scheduleProgress();
      },
    );
  }

  #close(): void {
    this.#cancelMemoryWait?.();
    this.#progressTimer?.cancel();
    this.#stream.close();
    this.#responses.close();
    this.#syncCharge();
  }

  /**
   * Adjusts the connection's charge to what the watchers hold now, which also releases a reservation that no
   * watcher has used.
   */
  #syncCharge(): void {
    const { heldBytes } = this.#stream;
    this.#call.peer.account?.keep(heldBytes - this.#chargedBytes);
    this.#chargedBytes = heldBytes;
  }
}

/** Registers the watch metrics under etcd's names. */
export function registerWatchMetrics(metrics: Metrics, hub: WatchHub): void {
  const gauge = (name: string, help: string, read: () => number) =>
    metrics.observed("gauge", `etcd_debugging_mvcc_${name}`, help, read);
  gauge("watch_stream_total", "Total number of watch streams.", () => hub.counts.streams);
  gauge("watcher_total", "Total number of watchers.", () => hub.counts.watchers);
  gauge("slow_watcher_total", "Total number of unsynced slow watchers.", () => hub.counts.slow);
  metrics.observed(
    "counter",
    "etcd_debugging_mvcc_events_total",
    "Total number of events sent by this member.",
    () => hub.counts.events,
  );
}
