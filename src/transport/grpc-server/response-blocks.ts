import { encodeFields, type Field } from "../hpack/encoder.ts";
import { staticNameIndex, staticTableLength } from "../hpack/static-table.ts";

const plainContentType = "application/grpc";
const indexed = 0x80;
const literalWithIndexing = 0x40;
const firstDynamicIndex = staticTableLength + 1;
/** Indexed field for `:status: 200` in the static table. */
const status200 = 0x88;

function literal(nameIndex: number, name: string, value: string): Uint8Array {
  const nameBytes = nameIndex === 0 ? [name.length, ...Buffer.from(name, "latin1")] : [];
  return Uint8Array.of(
    literalWithIndexing | nameIndex,
    ...nameBytes,
    value.length,
    ...Buffer.from(value, "latin1"),
  );
}

const firstHeaders = Uint8Array.of(
  status200,
  ...literal(staticNameIndex.get("content-type")!, "content-type", plainContentType),
);
const firstTrailers = Uint8Array.of(...literal(0, "grpc-status", "0"), ...literal(0, "grpc-message", ""));
const literalHeaders = encodeFields([
  [":status", "200"],
  ["content-type", plainContentType],
]);
const literalTrailers = trailersFor(0, "");

/**
 * The header blocks used by nearly all responses on a connection.
 *
 * The first response adds its content-type and trailers to the client's dynamic table, and nothing else is
 * ever added. From the second response on, each block is two bytes, which the client decodes by
 * lookup. A client that sets a table size below the default gets literals instead.
 *
 * Blocks must be sent in the order in which they were obtained.
 */
export class ResponseBlocks {
  /**
   * Indices of content-type and grpc-status in the client's table; 0 until they are added. grpc-message has
   * `trailersIndex - 1`.
   */
  headersIndex = 0;
  trailersIndex = 0;
  /** Set once all fields are in the table, so that both blocks consist of indices. */
  isSteady = false;
  #isLiteral = false;

  /** Returns the block for `:status: 200` and the plain content-type. */
  headers(): Uint8Array {
    if (this.#isLiteral) return literalHeaders;
    if (this.headersIndex > 0) return Uint8Array.of(status200, indexed | this.headersIndex);
    if (this.trailersIndex > 0) this.trailersIndex++;
    this.headersIndex = firstDynamicIndex;
    this.isSteady = this.trailersIndex > 0;
    return firstHeaders;
  }

  /**
   * Returns the block for `grpc-status: 0` and an empty `grpc-message`, without which eetcd does not
   * recognize a success.
   */
  trailers(): Uint8Array {
    if (this.#isLiteral) return literalTrailers;
    if (this.trailersIndex > 0)
      return Uint8Array.of(indexed | this.trailersIndex, indexed | (this.trailersIndex - 1));
    if (this.headersIndex > 0) this.headersIndex += 2;
    this.trailersIndex = firstDynamicIndex + 1;
    this.isSteady = this.headersIndex > 0;
    return firstTrailers;
  }

  /**
   * Switches to literals because the client's table is too small to rely on. Returns false if already
   * switched.
   */
  useLiterals(): boolean {
    const isChanged = !this.#isLiteral;
    this.#isLiteral = true;
    this.isSteady = false;
    return isChanged;
  }
}

/** Whether `byte` needs no escaping in a grpc-message: printable ASCII except `%`. */
function isPlain(byte: number): boolean {
  return byte >= 0x20 && byte <= 0x7e && byte !== 0x25;
}

/** Percent-encodes a status message (gRPC over HTTP/2, "Status-Message"). */
export function encodeGrpcMessage(message: string): string {
  let encoded = "";
  for (const byte of Buffer.from(message, "utf8")) {
    encoded += isPlain(byte)
      ? String.fromCharCode(byte)
      : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
  }
  return encoded;
}

/** Encodes response headers for a content-type other than plain `application/grpc`. */
export function headersFor(contentType: string): Uint8Array {
  return encodeFields([
    [":status", "200"],
    ["content-type", contentType],
  ]);
}

/** Encodes trailers for an arbitrary status. */
export function trailersFor(code: number, message: string): Uint8Array {
  return encodeFields([
    ["grpc-status", String(code)],
    ["grpc-message", encodeGrpcMessage(message)],
  ]);
}

/** Encodes a response that consists only of a status ("Trailers-Only"). */
export function trailersOnly(
  httpStatus: number,
  contentType: string,
  code: number,
  message: string,
): Uint8Array {
  const fields: Field[] = [
    [":status", String(httpStatus)],
    ["content-type", contentType],
    ["grpc-status", String(code)],
    ["grpc-message", encodeGrpcMessage(message)],
  ];
  return encodeFields(fields);
}
