import type { Socket } from "node:net";
import type { YieldClock } from "../../lib/yielding-queue.ts";
import { pauseReading } from "../../runtime/net/socket-internals.ts";
import type { Account } from "../admission/account.ts";
import type { CoarseTimers, TimerEntry, TimerTarget } from "../timers/coarse-timers.ts";
import type { FloodGuard } from "./flood-guard.ts";
import { FrameReader, type FrameSink } from "./frame-reader.ts";
import type { Output } from "./output.ts";
import { Preface, type PrefaceConnection } from "./preface.ts";
import { defaultMaxFrameBytes } from "./protocol.ts";

interface InputConnection extends PrefaceConnection {
  readonly environment: { readonly timers: CoarseTimers; readonly clock: YieldClock };
  readonly socket: Socket;
  readonly guard: FloodGuard;
  readonly output: Output;
  readonly account: Account;
  /** An incomplete header block. */
  readonly assembly: { readonly block: Buffer } | undefined;
  readonly isClosing: boolean;
  readonly onFrame: FrameSink["onFrame"];
}

const framesPerClockCheck = 64;
/** Minimum delay for a throttled connection, because many short pauses cost more than a few long ones. */
const minWaitMs = 20;
/** Bytes that are still read, and discarded, after the server has sent GOAWAY. */
const maxIgnoredBytes = 64 * 1024;

/**
 * Feeds socket data to the frame reader. When the time budget of the event-loop iteration is used up, the
 * socket is paused and the remaining frames wait for the next iteration. A connection over its `FloodGuard`
 * limit, or over its rate without an identity, is paused for longer. Unprocessed input is charged to the
 * connection.
 */
export class Input implements FrameSink, TimerTarget {
  readonly preface: Preface;
  /** When data last arrived, on the timers' clock. */
  lastReadMs: number;
  readonly #connection: InputConnection;
  readonly #reader: FrameReader;
  #ignoredBytes = 0;
  /** `IterationBudget.slowCalls` at the start of the current chunk. */
  #slowCalls = 0;
  #framesLeft = framesPerClockCheck;
  /** Unprocessed chunks left over from the previous iteration or received since. */
  #backlog: Buffer[] | undefined = undefined;
  #timer: TimerEntry | undefined = undefined;
  #chargedBytes = 0;
  /** Set while the account has paused the connection. */
  #isOverRate = false;

  constructor(connection: InputConnection) {
    this.#connection = connection;
    this.preface = new Preface(connection);
    this.#reader = new FrameReader(this, defaultMaxFrameBytes);
    this.lastReadMs = connection.environment.timers.now();
  }

  receive(chunk: Buffer): void {
    if (this.#connection.isClosing) {
      this.#ignore(chunk);
      return;
    }
    this.lastReadMs = this.#connection.environment.timers.now();
    if (this.#backlog === undefined) this.#handle(chunk);
    else this.#backlog.push(chunk);
    // Counted afterwards, because the chunk may have given the connection its identity.
    this.#connection.account.spend(1 / 4, chunk.length);
    this.#charge();
  }

  #charge(): void {
    const { account, assembly, socket } = this.#connection;
    let bytes = this.#reader.heldBytes + (assembly?.block.length ?? 0);
    if (this.#backlog !== undefined) {
      bytes += socket.readableLength;
      for (const { buffer } of this.#backlog) bytes += buffer.byteLength;
    }
    if (bytes !== this.#chargedBytes) account.charge(bytes - this.#chargedBytes);
    this.#chargedBytes = bytes;
  }

  /**
   * Discards input received after the server's GOAWAY. Beyond `maxIgnoredBytes`, the socket is paused until
   * it closes.
   */
  #ignore(chunk: Buffer): void {
    this.#ignoredBytes += chunk.length;
    if (this.#ignoredBytes > maxIgnoredBytes) this.#connection.socket.pause();
  }

  stop(): void {
    this.preface.stop();
    this.#timer?.cancel();
    this.#backlog = undefined;
  }

  #handle(chunk: Buffer): void {
    this.#slowCalls = this.#connection.environment.clock.iterationBudget.slowCalls;
    try {
      const at = this.preface.isDone ? 0 : this.preface.check(chunk);
      const handled = this.#reader.read(chunk, at);
      if (handled < chunk.length && !this.#connection.isClosing)
        this.#yieldToEventLoop(chunk.subarray(handled));
    } catch (cause) {
      this.#connection.fail(cause);
    }
  }

  onFrame(type: number, flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if (!this.#connection.isClosing) this.#connection.onFrame(type, flags, streamId, bytes, start, end);
  }

  shouldYield(): boolean {
    const { account, isClosing } = this.#connection;
    if (isClosing) return true;
    if (account.isAnonymous) {
      account.spend(1 / 16, 0);
      this.#isOverRate = account.mustPause && account.pause(() => this.onTimer());
      if (this.#isOverRate) return true;
    }
    const { clock, timers } = this.#connection.environment;
    this.#framesLeft--;
    if (this.#framesLeft > 0 && clock.iterationBudget.slowCalls === this.#slowCalls) return false;
    this.#framesLeft = framesPerClockCheck;
    return clock.iterationBudget.isOver() || this.#waitMs(timers.now()) > 0;
  }

  #waitMs(nowMs: number): number {
    return this.#connection.guard.waitMs(nowMs, this.#connection.output.sentBytes);
  }

  #yieldToEventLoop(rest: Buffer): void {
    if (this.#backlog === undefined) {
      this.#backlog = [rest];
      pauseReading(this.#connection.socket);
    } else {
      this.#backlog.unshift(rest);
    }
    if (this.#isOverRate) return;
    const { timers, clock } = this.#connection.environment;
    const waitMs = this.#waitMs(timers.now());
    if (waitMs > 0) this.#timer = timers.arm(Math.max(waitMs, minWaitMs), this);
    else clock.nextIteration(() => this.onTimer());
  }

  /** Resumes processing the backlog. */
  onTimer(): void {
    this.#isOverRate = false;
    const backlog = this.#backlog;
    if (backlog === undefined || this.#connection.isClosing) return;
    for (let chunk = backlog.shift(); chunk !== undefined; chunk = backlog.shift()) {
      const before = backlog.length;
      this.#handle(chunk);
      if (this.#connection.isClosing || backlog.length > before) break;
    }
    if (backlog.length === 0) {
      this.#backlog = undefined;
      this.#connection.socket.resume();
    }
    this.#charge();
  }
}
