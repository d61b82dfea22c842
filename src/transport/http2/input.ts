import type { TimerEntry, TimerTarget } from "../timers/coarse-timers.ts";
import type { Http2Connection } from "./connection.ts";
import { FrameReader, type FrameSink } from "./frame-reader.ts";
import { Preface } from "./preface.ts";
import { ConnectionError, defaultMaxFrameBytes, ErrorCode } from "./protocol.ts";

/** Frames between two looks at the clock. */
const framesPerClockLook = 64;
/** A connection that has to wait waits for this long at least: many short turns cost more than a few long ones. */
const leastWaitMs = 20;
/** Bytes that a client may still send after our GOAWAY. They are thrown away. */
const maxIgnoredBytes = 64 * 1024;

/**
 * What comes from the socket, on its way to becoming frames. When the turn of the event loop is used up, a connection with
 * more frames is interrupted: the rest waits for the next turn, and nothing more is read until then. One that has used up
 * what `FloodGuard` allows it waits for as long as that says.
 */
export class Input implements FrameSink, TimerTarget {
  readonly preface: Preface;
  /** When bytes last came, on the timers' clock. */
  lastReadMs: number;
  readonly #connection: Http2Connection;
  readonly #reader: FrameReader;
  #ignoredBytes = 0;
  #framesLeft = framesPerClockLook;
  /** The chunks that the last turn had no time for, and those that came since. */
  #backlog: Buffer[] | undefined = undefined;
  #timer: TimerEntry | undefined = undefined;
  /** The bytes in `#backlog` that are counted against the memory for requests while `#timer` runs. */
  #heldBytes = 0;

  constructor(connection: Http2Connection) {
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
    if (this.#backlog !== undefined) {
      this.#backlog.push(chunk);
      return;
    }
    this.#handle(chunk);
  }

  /**
   * Throws away what a client sends after our GOAWAY. Past `maxIgnoredBytes` nothing more is read until the socket is
   * closed.
   */
  #ignore(chunk: Buffer): void {
    this.#ignoredBytes += chunk.length;
    if (this.#ignoredBytes > maxIgnoredBytes) this.#connection.socket.pause();
  }

  stop(): void {
    this.preface.stop();
    this.#timer?.cancel();
    this.#release();
    this.#backlog = undefined;
  }

  #handle(chunk: Buffer): void {
    try {
      const at = this.preface.isDone ? 0 : this.preface.check(chunk);
      const handled = this.#reader.read(chunk, at);
      if (handled < chunk.length && !this.#connection.isClosing) this.#yieldTurn(chunk.subarray(handled));
    } catch (cause) {
      this.#connection.fail(cause);
    }
  }

  onFrame(type: number, flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if (!this.#connection.isClosing) this.#connection.onFrame(type, flags, streamId, bytes, start, end);
  }

  shouldYield(): boolean {
    if (this.#connection.isClosing) return true;
    if (--this.#framesLeft > 0) return false;
    this.#framesLeft = framesPerClockLook;
    const { clock, timers } = this.#connection.environment;
    return clock.turnBudget.isOver() || this.#waitMs(timers.now()) > 0;
  }

  #waitMs(nowMs: number): number {
    return this.#connection.guard.waitMs(nowMs, this.#connection.output.sentBytes);
  }

  #yieldTurn(rest: Buffer): void {
    if (this.#backlog === undefined) {
      this.#backlog = [rest];
      this.#connection.socket.pause();
    } else {
      this.#backlog.unshift(rest);
    }
    const waitMs = this.#waitMs(this.#connection.environment.timers.now());
    if (waitMs > 0) this.#waitFor(Math.max(waitMs, leastWaitMs), rest.length);
    else this.#connection.environment.clock.nextTurn(() => this.onTimer());
  }

  #waitFor(waitMs: number, bytes: number): void {
    const { requests } = this.#connection;
    if (requests.budget.usedBytes + bytes > requests.budget.maxBytes) {
      throw new ConnectionError(ErrorCode.enhanceYourCalm, "too many frames while others wait for memory");
    }
    requests.changeBuffered(bytes);
    this.#heldBytes = bytes;
    this.#timer = this.#connection.environment.timers.arm(waitMs, this);
  }

  #release(): void {
    this.#connection.requests.changeBuffered(-this.#heldBytes);
    this.#heldBytes = 0;
  }

  /** The next turn. */
  onTimer(): void {
    this.#release();
    const backlog = this.#backlog;
    if (backlog === undefined || this.#connection.isClosing) return;
    for (let chunk = backlog.shift(); chunk !== undefined; chunk = backlog.shift()) {
      const before = backlog.length;
      this.#handle(chunk);
      if (this.#connection.isClosing || backlog.length > before) return;
    }
    this.#backlog = undefined;
    this.#connection.socket.resume();
  }
}
