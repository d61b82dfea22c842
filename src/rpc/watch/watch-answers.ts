/** Makes the WatchResponses of one stream, in fragments where a client wants that. */
import { encodeHeader, type HeaderFields } from "../../codec/header.ts";
import {
  emptyWatchResponse,
  encodeWatchHead,
  encodeWatchResponse,
  type WatchResponse,
} from "../../codec/watch.ts";
import type { Revision } from "../../lib/ids.ts";
import type { EventBatch } from "../../mvcc/watch/event-batch.ts";
import { noWatchId, type WatcherInfo, type WatchSink } from "../../mvcc/watch/types.ts";
import { type GrpcCall, grpcOverheadBytes } from "../../transport/grpc.ts";
import { StreamRoom } from "../answer-room.ts";
import type { RpcServer, WatchService } from "../rpc-server.ts";

const noEvents = new Uint8Array(0);

/** An answer that the call has no room for yet. The events are those of an answer before it, or few. */
interface Waiting {
  readonly head: Uint8Array;
  readonly events: Uint8Array;
}

export class WatchAnswers implements WatchSink {
  readonly #server: RpcServer & Pick<WatchService, "maxRequestBytes">;
  readonly #call: GrpcCall;
  readonly #room: StreamRoom;
  /** The client has more to read than it takes. */
  isFull = false;
  #waiting: Waiting[] = [];
  /** What filled the call. Other watches can have it too: it is in memory anyway. */
  #kept: EventBatch | undefined;
  #header: HeaderFields | undefined;
  #headerBytes: Uint8Array = noEvents;

  /** `onRoom` is called when `hasRoom` has said that there is none, and there is. */
  constructor(server: WatchService, call: GrpcCall, onRoom: () => void) {
    this.#server = server;
    this.#call = call;
    this.#room = new StreamRoom(call, onRoom);
  }

  hasRoom(): boolean {
    return this.#room.hasRoom;
  }

  keeps(batch: EventBatch): boolean {
    return batch === this.#kept;
  }

  /** To be called when there is room again. False if what waited has taken it. */
  goOn(): boolean {
    this.isFull = false;
    const waiting = this.#waiting;
    let sent = 0;
    while (!this.isFull && sent < waiting.length) {
      const { head, events } = waiting[sent++]!;
      this.isFull = !this.#call.writeNews(head, events);
    }
    this.#waiting = waiting.slice(sent);
    if (this.isFull) return false;
    this.#kept = undefined;
    return true;
  }

  close(): void {
    this.#waiting = [];
    this.#kept = undefined;
  }

  created(watchId: bigint): void {
    this.#tell({ watchId, created: true }, this.#server.store.revision);
  }

  refused(cancelReason: string): void {
    const refusal = { watchId: noWatchId, created: true, canceled: true, cancelReason };
    this.#tell(refusal, this.#server.store.revision);
  }

  canceled(watchId: bigint, cancelReason = ""): void {
    this.#tell({ watchId, canceled: true, cancelReason }, this.#server.store.revision);
  }

  compacted(watchId: bigint, compactRevision: Revision): boolean {
    return this.#tell({ watchId, canceled: true, compactRevision }, 0);
  }

  progress(watchId: bigint, revision: Revision): boolean {
    return this.#tell({ watchId }, revision);
  }

  events(watcher: WatcherInfo, batch: EventBatch, revision: Revision): boolean {
    const header = this.#server.headerAt(revision);
    // Events are the last field of the message: all watches get the same bytes of them, after a few of their own.
    const head = encodeWatchHead(this.#encodeHeader(header), watcher.id);
    const events = batch.bytes(watcher.prevKv);
    const limit = this.#server.maxRequestBytes + grpcOverheadBytes;
    if (!watcher.fragment || head.length + events.length < limit) this.#send(head, events);
    else this.#sendFragments(watcher, batch, header, limit);
    if (this.isFull) this.#kept = batch;
    return !this.isFull;
  }

  /** As etcd splits an answer: parts of less than `limit` bytes each, or of one event; all but the last are marked. */
  #sendFragments({ id, prevKv }: WatcherInfo, batch: EventBatch, header: HeaderFields, limit: number): void {
    const encoded = batch.bytes(prevKv);
    const last = encodeWatchResponse(header, { ...emptyWatchResponse, watchId: id });
    const notLast = encodeWatchResponse(header, { ...emptyWatchResponse, watchId: id, fragment: true });
    let start = 0;
    let end = 0;
    for (const event of batch.events) {
      const { length } = event.bytes(prevKv);
      if (end > start && notLast.length + end - start + length >= limit) {
        this.#send(notLast, encoded.subarray(start, end));
        start = end;
      }
      end += length;
    }
    this.#send(last, encoded.subarray(start));
  }

  /** Most headers are that of the watch before. */
  #encodeHeader(header: HeaderFields): Uint8Array {
    const last = this.#header;
    if (last === undefined || last.revision !== header.revision || last.raftTerm !== header.raftTerm) {
      this.#header = header;
      this.#headerBytes = encodeHeader(header);
    }
    return this.#headerBytes;
  }

  #tell(answer: Partial<WatchResponse>, revision: number): boolean {
    const header = this.#server.headerAt(revision);
    this.#send(encodeWatchResponse(header, { ...emptyWatchResponse, ...answer }), noEvents);
    return !this.isFull;
  }

  #send(head: Uint8Array, events: Uint8Array): void {
    if (this.isFull) this.#waiting.push({ head, events });
    else this.isFull = !this.#call.writeNews(head, events);
  }
}
