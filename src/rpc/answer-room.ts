/**
 * Reads whose answers grow while they are read: they stand still when their client's connection, or all of them together,
 * keep more than they may (lib/answer-room.ts), and their room is given back whichever way they end.
 */
import type { EtcdError } from "../errors/etcd-error.ts";
import type { Reading } from "../lib/answer-room.ts";
import type { DiskSteps, Steps } from "../lib/steps.ts";
import type { Gate } from "../server/reads/slices.ts";
import { deferCall, type GrpcCall } from "../transport/grpc.ts";
import type { RpcServer } from "./rpc-server.ts";
import { statusOf } from "./status-of.ts";

/** What one call has read, and where it waits for room. A call from this process has as much as it wants. */
export class AnswerGate implements Gate {
  readonly #call: GrpcCall;
  readonly #requestBytes: number;
  #reading: Reading | undefined;
  #bytes = 0;
  #isOver = false;
  #isIdle = false;

  /** `requestBytes`: what the call keeps while it waits. */
  constructor(call: GrpcCall, requestBytes: number) {
    this.#call = call;
    this.#requestBytes = requestBytes;
  }

  /** So many bytes more are kept until the answer is on its way. */
  add(bytes: number): void {
    this.#bytes += bytes;
    this.#reading?.add(bytes);
  }

  /** All that was read for it. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Most reads are over before the turn is, and never come to this. */
  goOnLater(): void {
    const { room } = this.#call.peer;
    if (this.#isOver || this.#reading !== undefined || room === undefined || this.#call.cancelled) return;
    const reading = room.begin(this.#requestBytes);
    this.#reading = reading;
    reading.isIdle = this.#isIdle;
    reading.add(this.#bytes);
    this.#call.onCancel(() => reading.end());
  }

  /** Marks a streaming read as waiting for its client, or as running again. */
  setIdle(isIdle: boolean): void {
    if (this.#reading !== undefined) this.#reading.isIdle = isIdle;
    this.#isIdle = isIdle;
  }

  mayGoOn(): boolean {
    return this.#reading === undefined || this.#reading.mayGoOn();
  }

  wait(resume: () => void): void {
    this.#reading!.wait(resume);
  }

  /** The answer is on its way, or there is none. */
  end(): void {
    this.#isOver = true;
    this.#reading?.end();
  }
}

export interface Read<T> {
  readonly call: GrpcCall;
  readonly gate: AnswerGate;
  /** Tell `gate` what they gather. */
  readonly steps: DiskSteps<T>;
  /** Puts the answer on its way; true if there is more to read for it, with the same gate. */
  readonly done: (value: T) => unknown;
  readonly failed: (error: EtcdError) => void;
}

/** Runs a read while there is room for what it gathers. */
export function runRead<T>(server: Pick<RpcServer, "runSteps">, read: Read<T>): void {
  const { call, gate, steps, done, failed } = read;
  gate.setIdle(false);
  server.runSteps(
    steps,
    (value) => {
      gate.setIdle(true);
      if (done(value) !== true) gate.end();
    },
    (error) => {
      gate.end();
      failed(error);
    },
    () => call.cancelled,
    gate,
  );
  gate.goOnLater();
}

/** A read whose answer is a whole. */
export interface WholeRead<T> extends Omit<Read<T>, "gate" | "steps" | "done"> {
  /** Octets of the request. */
  readonly requestBytes: number;
  /** May be called again: then the read begins anew. */
  readonly steps: (gate: AnswerGate) => Steps<T>;
  readonly done: (value: T, gate: AnswerGate) => unknown;
}

/** What is read of a small one at most, and in how many steps. */
const smallReadBytes = 64 * 1024;
const smallReadSteps = 4;

/**
 * Runs a read while there is room for what it gathers. A small one passes larger ones that wait for room: whether it is one
 * shows when it has read a little, which is forgotten if it is not.
 */
export function runWholeRead<T>(server: Pick<RpcServer, "runSteps">, read: WholeRead<T>): void {
  const { call, requestBytes, failed } = read;
  const { room } = call.peer;
  const run = () => {
    const gate = new AnswerGate(call, requestBytes);
    if (room?.isCrowdedForReads === true) gate.goOnLater();
    const done = (value: T) => read.done(value, gate);
    runRead(server, { call, gate, steps: read.steps(gate), done, failed });
  };
  if (room?.isCrowdedForReads !== true || room.isCrowded) {
    run();
    return;
  }
  const gate = new AnswerGate(call, requestBytes);
  server.runSteps(
    ifSmall(read.steps(gate), gate),
    (small) => {
      if (small === undefined) return run();
      // What is still to do for a small answer must not wait for room either, in whichever turn it is done.
      gate.end();
      read.done(small.value, gate);
    },
    failed,
    () => call.cancelled,
  );
}

function* ifSmall<T>(steps: Steps<T>, gate: AnswerGate): Steps<{ readonly value: T } | undefined> {
  try {
    for (let count = 0; count < smallReadSteps && gate.bytes <= smallReadBytes; count++) {
      const step = steps.next();
      if (step.done && gate.bytes <= smallReadBytes) return { value: step.value };
      yield undefined;
    }
    return undefined;
  } finally {
    steps.return(undefined as T);
  }
}

/**
 * For a call on whose connection answers wait that its client does not read: `begin` is called when there is room, and not at
 * all if the call is over by then.
 */
export function beginLater(
  call: GrpcCall,
  message: Uint8Array,
  begin: (call: GrpcCall, message: Uint8Array) => void,
): void {
  deferCall(call, message.length, () => {
    try {
      begin(call, message);
    } catch (error) {
      call.fail(statusOf(error));
    }
  });
}

/** For streams of answers: whether there is room for one more. If not, `onRoom` or the call's `onDrain` runs when there is. */
export class StreamRoom {
  readonly #call: GrpcCall;
  readonly #onRoom: () => void;
  readonly #hasSmallResponses: boolean;
  /** Takes it out of the line while it waits. */
  #leave: (() => void) | undefined;
  #hasWaited = false;

  /** `hasSmallResponses`: the stream continues whenever a unary call could start, even at the server's limit. */
  constructor(call: GrpcCall, onRoom: () => void, { hasSmallResponses = false } = {}) {
    this.#hasSmallResponses = hasSmallResponses;
    this.#call = call;
    this.#onRoom = onRoom;
  }

  get hasRoom(): boolean {
    const { room } = this.#call.peer;
    if (this.#leave !== undefined || this.#call.waitIfUnread?.() === true) return false;
    if (room?.isFull !== true || (this.#hasSmallResponses && !room.isCrowded)) return true;
    this.#leave = room.waitForStream(() => {
      this.#leave = undefined;
      this.#onRoom();
    });
    if (!this.#hasWaited) this.#call.onCancel(() => this.#leave?.());
    this.#hasWaited = true;
    return false;
  }
}
