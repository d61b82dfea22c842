/**
 * Builds the request header blocks for one endpoint. The headers common to all calls of a method are encoded
 * once.
 */
import { encodeFields, type Field } from "../../transport/hpack/encoder.ts";

/** Maximum number of cached methods, more than any client uses. */
const methodsMax = 256;

export class HeaderBlockCache {
  readonly #scheme: string;
  readonly #authority: string;
  readonly #common = new Map<string, Uint8Array>();

  constructor(options: { readonly scheme: string; readonly authority: string }) {
    this.#scheme = options.scheme;
    this.#authority = options.authority;
  }

  /** Returns the header block for one call; `fields` are its call-specific headers. */
  blockOf(path: string, fields: readonly Field[]): Uint8Array {
    const common = this.#common.get(path) ?? this.#encode(path);
    // The fields are encoded without the HPACK dynamic table, so blocks can be concatenated.
    return fields.length === 0 ? common : Buffer.concat([common, encodeFields(fields)]);
  }

  #encode(path: string): Uint8Array {
    const block = encodeFields([
      [":method", "POST"],
      [":scheme", this.#scheme],
      [":path", path],
      [":authority", this.#authority],
      ["content-type", "application/grpc"],
      ["user-agent", "etclite"],
      ["te", "trailers"],
    ]);
    if (this.#common.size < methodsMax) this.#common.set(path, block);
    return block;
  }
}
