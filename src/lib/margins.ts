/**
 * Lets a large message be wrapped in another message without a copy. The receiver of a request offers the unused
 * bytes around it, and the proposal encoder claims them for the fields that turn the request into a log entry.
 */

/** A smaller message is cheaper to copy than to track. */
export const marginMessageBytesMin = 16 * 1024;
/** Bytes to allocate after a message: enough for a request header with a user name of 100 bytes. */
export const marginBytes = 128;

const offered = new WeakSet<Uint8Array>();

/** Declares that no code reads or writes the bytes of `message.buffer` outside `message`. */
export function offerMargins(message: Uint8Array): void {
  if (message.length >= marginMessageBytesMin) offered.add(message);
}

/**
 * Returns a view of `message` with `before` and `after` additional bytes, which the caller must fill. Returns
 * undefined if they were not offered, are already claimed or do not fit.
 */
export function claimMargins(message: Uint8Array, before: number, after: number): Uint8Array | undefined {
  if (message.length < marginMessageBytesMin || !offered.delete(message)) return undefined;
  const start = message.byteOffset - before;
  const length = before + message.length + after;
  if (start < 0 || start + length > message.buffer.byteLength) return undefined;
  return new Uint8Array(message.buffer, start, length);
}
