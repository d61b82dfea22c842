/** In a holder, the connections of its guests. */
import type { Duplex } from "node:stream";
import type { OpenCall, StreamListener } from "../../client/call-channel.ts";
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { noBytes } from "../../lib/bytes.ts";
import type { Logger } from "../../lib/logger.ts";
import type { EmbeddedMember } from "../embedded-member.ts";
import { type CallHead, toPlainError } from "../role.ts";
import { fetchPath, ServedFetch } from "./fetch-call.ts";
import {
  creditBytes,
  FrameSocket,
  FrameType,
  fromJson,
  type Greeting,
  type Join,
  sharingVersion,
  toJson,
} from "./frames.ts";

export class GuestConnections {
  readonly #greeting: Uint8Array;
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
  constructor(store: Pick<Greeting, "identity" | "fingerprint">, logger: Logger, onLeft: () => void) {
    this.#greeting = toJson({ version: sharingVersion, pid: process.pid, ...store } satisfies Greeting);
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

    const id = ++this.#lastId;
    const connection = new GuestConnection(this.#member, responses, () => {
      this.#connections.delete(id);
      if (connection.owner) this.#onLeft();
      if (this.size === 0) this.#onEmpty?.();
    });
    this.#sockets.delete(responses);
    this.#connections.set(id, connection);
    responses.send(FrameType.greeting, id, this.#greeting);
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

class GuestConnection {
  /** The tag of the guest's owner, once it has joined. */
  owner: string | undefined;
  readonly #member: EmbeddedMember;
  readonly #responses: FrameSocket;
  readonly #calls = new Map<number, ServedCall>();
  #requests: FrameSocket | undefined;
  #lastId = 0;
  #isDismissed = false;

  constructor(member: EmbeddedMember, responses: FrameSocket, onClosed: () => void) {
    this.#member = member;
    this.#responses = responses;
    responses.listener = {
      onFrame: () => {},
      onClose: () => {
        this.#requests?.destroy();
        for (const { call } of this.#calls.values()) call.cancel();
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
        this.#calls.delete(id);
        served?.call.cancel();
    }
  }

  /** The member serves, because guests are dismissed whenever it stops to. */
  #open(id: number, head: CallHead): void {
    const member = this.#member;
    const open = (listener: StreamListener) =>
      head.path === fetchPath ? new ServedFetch(member, head, listener) : member.openNow(head, listener)!;

    this.#lastId = id;
    this.#calls.set(id, new ServedCall(this.#responses, id, open, () => this.#calls.delete(id)));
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
