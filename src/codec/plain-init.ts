/**
 * The input for encoding a client message: a plain object with the field names of the .proto file, all of
 * them optional.
 */
export type PlainInit<T> = T extends Uint8Array | string | number | bigint | boolean | undefined
  ? T
  : T extends readonly (infer E)[]
    ? readonly PlainInit<E>[]
    : { readonly [K in keyof T]?: PlainInit<T[K]> | undefined };
