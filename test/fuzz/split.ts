/**
 * Splits an input into two chunks, as a socket might. A decoder's output must not depend on the split point.
 */
export function splitInTwo(bytes: Uint8Array, offset: number): Uint8Array[] {
  const at = offset % (bytes.length + 1);
  // Copy the chunks, as a socket does, so that a decoder cannot read past the end of one.
  return [bytes.slice(0, at), bytes.slice(at)];
}

/** Returns the result of `run`, or the error message if it throws the expected error type. */
export function outcome<T>(errorType: abstract new (...args: never[]) => Error, run: () => T): T | string {
  try {
    return run();
  } catch (error) {
    if (error instanceof errorType) return error.message;
    throw error;
  }
}
