import type { Account } from "../admission/account.ts";
import { MessageCharge, unreservedBytesMax } from "../admission/request-budget.ts";
import { Deframer, messagePrefixBytes } from "./deframer.ts";

/**
 * While other messages wait, a reservation is turned into window this much at a time, so that it can still be
 * revoked.
 */
const contendedWindowBytes = 256 * 1024;

/**
 * Holds the incomplete or unconsumed request bytes of one call and charges them to the request budget. Few
 * calls need one.
 */
export class MessageBuffer {
  readonly deframer = new Deframer();
  isPaused = false;
  readonly #account: Account;
  /** Its reservation is for the first message. */
  readonly #charge: MessageCharge;

  /** `onGranted` is called when a reservation that had to wait is granted. */
  constructor(account: Account, onGranted: () => void) {
    this.#account = account;
    this.#charge = new MessageCharge(account, () => {
      if (this.#charge.isGranted) return onGranted();
      this.deframer.trim();
      this.#charge.set(this.deframer.allocatedBytes);
    });
  }

  /**
   * Whether the first message is too large for a connection without an identity, and this is one. Requires a
   * prefix.
   */
  get needsIdentity(): boolean {
    return this.#account.isAnonymous && this.deframer.declaredBytes > unreservedBytesMax;
  }

  /**
   * Returns the flow-control window that the stream should have. `baseBytes` is the window of a stream that
   * buffers nothing. Requests a reservation if the first message is larger than that or than
   * `unreservedBytesMax`.
   */
  wantedWindow(baseBytes: number): number {
    const { deframer } = this;
    const charge = this.#charge;
    const isMessageArriving = !this.isPaused && deframer.hasPrefix && !deframer.hasMessage;
    if (isMessageArriving && charge.reservedBytes === 0) {
      const bytes = messagePrefixBytes + deframer.messageLength;
      if (bytes > Math.min(baseBytes, unreservedBytesMax)) charge.reserve(bytes);
    }

    const windowBytes = baseBytes + this.#grantedBytes - deframer.heldBytes;
    return this.#account.budget.hasWaiters ? Math.min(windowBytes, contendedWindowBytes) : windowBytes;
  }

  append(bytes: Buffer, start: number, end: number): void {
    // A contended reservation may be revoked, which would turn a buffer of its full size into garbage.
    this.deframer.append(bytes, start, end, this.#account.budget.hasWaiters ? 0 : this.#grantedBytes);
    this.#charge.receivedBytes += end - start;
    this.#charge.set(this.deframer.allocatedBytes);
  }

  /** See `MessageCharge.exceedsShare`. */
  get exceedsShare(): boolean {
    return this.#charge.exceedsShare;
  }

  /** Removes the first message, which must be complete. */
  take(): Uint8Array {
    const message = this.deframer.take();
    this.#charge.release();
    this.#charge.set(this.deframer.allocatedBytes);
    return message;
  }

  drop(): void {
    this.deframer.drop();
    this.#charge.release();
  }

  get #grantedBytes(): number {
    return this.#charge.isGranted ? this.#charge.reservedBytes : 0;
  }
}
