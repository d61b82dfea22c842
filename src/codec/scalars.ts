/** Default values and decoding of scalar fields for the table-driven codec. */
import { noBytes, type Reader } from "./protowire-read.ts";

export type ScalarName = "bytes" | "string" | "bool" | "int64" | "uint64" | "uint32";

/** The value of an absent field that does not track presence. */
export const scalarDefaults: Readonly<Record<ScalarName, unknown>> = {
  bytes: noBytes,
  string: "",
  bool: false,
  int64: 0n,
  uint64: 0n,
  uint32: 0,
};

/** Whether the value is the default, which is not encoded for a field that does not track presence. */
export const isDefault = (value: unknown): boolean =>
  !value || (value instanceof Uint8Array && value.length === 0);

/**
 * Reads a scalar. A `bytes` value is a view into the input.
 * @throws DecodeError if the input is malformed.
 */
export function readScalar(reader: Reader, scalar: ScalarName): unknown {
  switch (scalar) {
    case "bytes":
      return reader.bytesField();
    case "string":
      return reader.string();
    case "bool":
      return reader.bool();
    case "int64":
      return reader.bigInt();
    case "uint64":
      return reader.bigUint();
    case "uint32":
      return reader.uint() >>> 0;
  }
}
