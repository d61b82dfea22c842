import {
  type RequestAccount,
  type Reservation,
  type ReservationHolder,
  unreservedBytesMax,
} from "../request-budget.ts";
import { Deframer, messagePrefixBytes } from "./deframer.ts";

/**
 * Holds the incomplete or unconsumed request bytes of one call and charges them to the request budget. Few
 * calls need one.
 */
export class MessageBuffer {
  readonly deframer = new Deframer();
  isPaused = false;
  readonly #account: RequestAccount;
  readonly #holder: ReservationHolder;
  /** Reservation for the first message. */
  #reservation: Reservation | undefined = undefined;
  #chargedBytes = 0;

  constructor(account: RequestAccount, holder: ReservationHolder) {
    this.#account = account;
    this.#holder = holder;
  }

  /**
   * Returns the flow-control window that the stream should have. `baseBytes` is the window of a stream that
   * buffers nothing. Requests a reservation if the first message is larger than that or than `unreservedBytesMax`.
   */
  wantedWindow(baseBytes: number): number {
    const { deframer } = this;
    if (this.#reservation === undefined && !this.isPaused && deframer.hasPrefix && !deframer.hasMessage) {
      const bytes = messagePrefixBytes + deframer.messageLength;
      if (bytes > Math.min(baseBytes, unreservedBytesMax))
        this.#reservation = this.#account.reserve(bytes, this.#holder);
    }
    this.#charge();
    return baseBytes + this.#reservedBytes - deframer.heldBytes;
  }

  append(bytes: Buffer, start: number, end: number): void {
    this.deframer.append(bytes, start, end, this.#reservedBytes);
    if (this.#reservation !== undefined) this.#reservation.receivedBytes += end - start;
    this.#charge();
  }

  /** Removes the first message, which must be complete. */
  take(): Uint8Array {
    const message = this.deframer.take();
    this.#release();
    return message;
  }

  drop(): void {
    this.deframer.drop();
    this.#release();
  }

  get #reservedBytes(): number {
    return this.#reservation?.isGranted === true ? this.#reservation.bytes : 0;
  }

  #release(): void {
    if (this.#reservation !== undefined) this.#account.release(this.#reservation);
    this.#reservation = undefined;
    this.#charge();
  }

  #charge(): void {
    const bytes = Math.max(0, this.deframer.allocatedBytes - this.#reservedBytes);
    if (bytes === this.#chargedBytes) return;
    this.#account.changeBuffered(bytes - this.#chargedBytes);
    this.#chargedBytes = bytes;
  }
}
