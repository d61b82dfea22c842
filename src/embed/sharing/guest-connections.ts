/** In a holder, the connections of its guests. */
import { randomInt } from "node:crypto";
import type { Duplex } from "node:stream";
import type { OpenCall, StreamListener } from "../../client/call-channel.ts";
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { noBytes } from "../../lib/bytes.ts";
import type { Logger } from "../../lib/logger.ts";
import type { GuestWrites } from "../../server/propose/guest-writes.ts";
import type { EmbeddedMember } from "../embedded-member.ts";
import { type CallHead, toPlainError } from "../role.ts";
import { fetchPath, ServedFetch } from "./fetch-call.ts";
import {
  type Announcement,
  creditBytes,
  FrameSocket,
  FrameType,
  fromJson,
  type Greeting,
  type Join,
  sharingVersion,
  toJson,
} from "./frames.ts";
import { outcomePath, serveOutcome, traceablePaths } from "./pending-writes.ts";
import { type Reservations, type Reserver, reservePath } from "./reservations.ts";

/** A `guestWriteId` has 48 bits. The upper half of that range is left for the IDs of the calls. */
const baseIdLimit = 2 ** 47;

export class GuestConnections {
  readonly #greeting: Greeting;
  readonly #reservations: Reservations;
  readonly #logger: Logger;
  readonly #onLeft: () => void;
  readonly #sockets = new Set<FrameSocket>();
  /** The sockets whose hello waits for the member. */
  readonly #waiting = new Set<FrameSocket>();
  readonly #connections = new Map<number, GuestConnection>();
  /** Set while guests are admitted. */
  #member: EmbeddedMember | undefined;
  #lastId = 0;
  #onEmpty: (() => void) | undefined;

  /** `onLeft` is called when the connection of a guest with an owner has ended. */
  constructor(
    store: Pick<Greeting, "identity" | "fingerprint">,
    reservations: Reservations,
    logger: Logger,
    onLeft: () => void,
  ) {
    this.#greeting = { version: sharingVersion, pid: process.pid, ...store };
    this.#reservations = reservations;
    this.#logger = logger;
    this.#onLeft = onLeft;
  }

  get size(): number {
    return this.#connections.size;
  }

  hasOwner(tag: string): boolean {
    return [...this.#connections.values()].some(({ owner }) => owner === tag);
  }

  accept(socket: Duplex): void {
    const frames: FrameSocket = new FrameSocket(socket, this.#logger, {
      onFrame: (type, _id, payload) => {
        if (type === FrameType.hello) this.#onHello(frames);
        else this.#onJoin(frames, fromJson(payload));
      },
      onClose: () => {
        this.#sockets.delete(frames);
        this.#waiting.delete(frames);
      },
    });
    this.#sockets.add(frames);
  }

  #onHello(responses: FrameSocket): void {
    if (this.#member === undefined) {
      this.#waiting.add(responses);
      return;
    }

    const { guestWrites, store } = this.#member.member.server;
    const firstQuery = { run: guestWrites!.run, id: randomInt(baseIdLimit), revision: store.revision };

    const reserve = this.#reservations.forThread();
    const service = { embedded: this.#member, writes: guestWrites!, baseId: firstQuery.id, reserve };

    const id = ++this.#lastId;
    const connection = new GuestConnection(service, responses, () => {
      this.#connections.delete(id);
      if (connection.owner) this.#onLeft();
      if (this.size === 0) this.#onEmpty?.();
    });
    this.#sockets.delete(responses);
    this.#connections.set(id, connection);
    responses.send(FrameType.greeting, id, toJson({ ...this.#greeting, firstQuery } satisfies Greeting));
  }

  #onJoin(requests: FrameSocket, { id, owner }: Join): void {
    const connection = this.#connections.get(id);
    if (connection === undefined) {
      requests.destroy();
      return;
    }

    this.#sockets.delete(requests);
    connection.join(requests, owner);
  }

  /** Greets the guests that have waited, and those that connect from now on. */
  admit(member: EmbeddedMember): void {
    const { server } = member.member;
    server.guestWrites?.watchSeals(() => {
      for (const connection of this.#connections.values()) connection.announce(server.store.revision);
    });

    this.#member = member;
    for (const responses of this.#waiting) this.#onHello(responses);
    this.#waiting.clear();
  }

  /** Starts no more calls. Those in flight continue, and new guests wait. */
  dismiss(): void {
    this.#member = undefined;
    for (const connection of this.#connections.values()) connection.dismiss();
  }

  /** Resolves when no guest is connected. */
  untilEmpty(): Promise<void> {
    return new Promise((resolve) => {
      this.#onEmpty = resolve;
      if (this.size === 0) resolve();
    });
  }

  /** Ends the connections after their last responses. The guests then search for a holder again. */
  disconnect(): void {
    for (const connection of [...this.#connections.values()]) connection.end();
  }

  /** Closes the sockets of those that were not admitted. */
  closeWaiting(): void {
    for (const socket of [...this.#sockets]) socket.destroy();
  }

  /** Drops the responses that a blocked guest has not taken. */
  destroy(): void {
    for (const connection of [...this.#connections.values()]) connection.destroy();
  }
}

/** What the calls of one guest go to. */
interface Service {
  /** It serves at each call, because guests are dismissed whenever it stops to. */
  readonly embedded: EmbeddedMember;
  readonly writes: GuestWrites;
  /** Added to the ID of a call, it gives the `guestWriteId`. */
  readonly baseId: number;
  readonly reserve: Reserver;
}

class GuestConnection {
  /** The tag of the guest's owner, once it has joined. */
  owner: string | undefined;
  readonly #service: Service;
  readonly #responses: FrameSocket;
  readonly #calls = new Map<number, ServedCall>();
  #requests: FrameSocket | undefined;
  #lastId = 0;
  #isDismissed = false;

  constructor(service: Service, responses: FrameSocket, onClosed: () => void) {
    this.#service = service;
    this.#responses = responses;
    responses.listener = {
      onFrame: () => {},
      onClose: () => {
        this.#requests?.destroy();
        for (const id of this.#calls.keys()) this.#cancel(id);
        onClosed();
      },
    };
  }

  join(requests: FrameSocket, owner: string): void {
    this.owner = owner;
    this.#requests = requests;
    requests.listener = {
      onFrame: (type, id, payload) => this.#onFrame(type, id, payload),
      onClose: () => this.destroy(),
    };
    this.#responses.send(FrameType.join, 0);
  }

  /** A guest that misses this keeps an earlier revision, which is safe. */
  announce(revision: number): void {
    if (this.#isDismissed || this.#responses.isFull) return;

    const { writes, baseId } = this.#service;
    const unappliedIds = [...this.#calls.keys()].filter((id) => writes.unapplied.has(baseId + id));

    // Another thread writes to the database, also if this one is blocked from now until its process ends.
    this.#responses.send(
      FrameType.revision,
      this.#lastId,
      toJson({ revision, unappliedIds } satisfies Announcement),
    );
    this.#responses.flush();
  }

  dismiss(): void {
    if (this.#isDismissed) return;
    this.#isDismissed = true;
    this.#responses.send(FrameType.goodbye, this.#lastId);
  }

  end(): void {
    this.#responses.end();
  }

  destroy(): void {
    this.#responses.destroy();
  }

  #onFrame(type: FrameType, id: number, payload: Uint8Array): void {
    const served = this.#calls.get(id);
    switch (type) {
      case FrameType.open:
        if (!this.#isDismissed) this.#open(id, fromJson(payload));
        return;
      case FrameType.message:
        served?.call.send(payload);
        return;
      case FrameType.halfClose:
        served?.call.halfClose();
        return;
      case FrameType.credit:
        served?.onCredit();
        return;
      case FrameType.cancel:
        this.#cancel(id);
    }
  }

  #open(id: number, head: CallHead): void {
    const open = (listener: StreamListener) => this.#route(id, head, listener);

    this.#lastId = id;
    this.#calls.set(id, new ServedCall(this.#responses, id, open, () => this.#forget(id)));
  }

  #route(id: number, { path, metadata }: CallHead, listener: StreamListener): OpenCall {
    const { embedded, writes, baseId, reserve } = this.#service;
    if (path === fetchPath) return new ServedFetch(embedded, { path, metadata }, listener);
    if (path === outcomePath) return serveOutcome(writes, listener);
    if (path === reservePath) return reserve({ path, metadata }, listener);

    const guestWriteId = traceablePaths.has(path) ? baseId + id : undefined;
    if (guestWriteId !== undefined) writes.unapplied.add(guestWriteId);
    return embedded.openNow({ path, metadata, guestWriteId }, listener)!;
  }

  #cancel(id: number): void {
    const served = this.#calls.get(id);
    this.#forget(id);
    served?.call.cancel();
  }

  #forget(id: number): void {
    this.#calls.delete(id);
    this.#service.writes.unapplied.delete(this.#service.baseId + id);
  }
}

/** Passes the messages and the status of one call to the guest. */
class ServedCall implements StreamListener {
  readonly call: OpenCall;
  readonly #responses: FrameSocket;
  readonly #id: number;
  readonly #onEnded: () => void;
  #uncreditedBytes = 0;

  constructor(
    responses: FrameSocket,
    id: number,
    open: (listener: StreamListener) => OpenCall,
    onEnded: () => void,
  ) {
    this.#responses = responses;
    this.#id = id;
    this.#onEnded = onEnded;
    this.call = open(this);
  }

  /** The first message never pauses a call, so the status of a unary call does not wait for the guest. */
  onMessage(message: Uint8Array): boolean {
    const isWithinWindow = this.#uncreditedBytes < 2 * creditBytes;
    this.#uncreditedBytes += message.length;
    this.#responses.send(FrameType.message, this.#id, message);
    return isWithinWindow;
  }

  onCredit(): void {
    this.#uncreditedBytes -= creditBytes;
    if (this.#uncreditedBytes < 2 * creditBytes) this.call.resume();
  }

  onEnd(error: EtcdError | undefined): void {
    this.#onEnded();
    this.#responses.send(FrameType.end, this.#id, error ? toJson(toPlainError(error)) : noBytes);
  }
}
