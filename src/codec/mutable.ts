/** Removes `readonly` from a message type, for use during decoding. */
export type Mutable<T> = { -readonly [K in keyof T]: T[K] };
