/**
 * Builds the request header blocks for one endpoint. The headers common to all calls of a method are encoded
 * once.
 */
import { encodeFields, type Field } from "../../transport/hpack/encoder.ts";

/** Maximum number of cached methods, more than any client uses. */
const methodsMax = 256;

const noFields: readonly Field[] = [];

interface MethodBlocks {
  readonly common: Uint8Array;
  /** The previous call's headers and block. Consecutive calls of a client usually have the same ones. */
  fields: readonly Field[];
  timeout: string | undefined;
  block: Uint8Array;
}

export class HeaderBlockCache {
  readonly #scheme: string;
  readonly #authority: string;
  readonly #methods = new Map<string, MethodBlocks>();

  constructor(options: { readonly scheme: string; readonly authority: string }) {
    this.#scheme = options.scheme;
    this.#authority = options.authority;
  }

  /** Returns the header block for one call, with its own `fields` and its `grpc-timeout` value. */
  blockOf(path: string, fields = noFields, timeout?: string): Uint8Array {
    const method = this.#methods.get(path) ?? this.#encode(path);
    if (method.fields === fields && method.timeout === timeout) return method.block;
    const own = timeout === undefined ? fields : [["grpc-timeout", timeout] as const, ...fields];
    method.fields = fields;
    method.timeout = timeout;
    // The fields are encoded without the HPACK dynamic table, so blocks can be concatenated.
    method.block = own.length === 0 ? method.common : Buffer.concat([method.common, encodeFields(own)]);
    return method.block;
  }

  #encode(path: string): MethodBlocks {
    const block = encodeFields([
      [":method", "POST"],
      [":scheme", this.#scheme],
      [":path", path],
      [":authority", this.#authority],
      ["content-type", "application/grpc"],
      ["user-agent", "etclite"],
      ["te", "trailers"],
    ]);
    const method = { common: block, fields: noFields, timeout: undefined, block };
    if (this.#methods.size < methodsMax) this.#methods.set(path, method);
    return method;
  }
}
