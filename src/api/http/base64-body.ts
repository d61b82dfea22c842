/**
 * The bodies of `application/grpc-web-text`. Both sides pad whenever they flush, so a body is a concatenation
 * of base64 strings, and the network may split it anywhere.
 */
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";

const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const padding = 64;
const lineBreak = 65;
const invalid = 66;
/** The value of each character, or one of the three classes above. */
const digits = new Uint8Array(256).fill(invalid);
for (const [value, character] of [...`${alphabet}=`].entries()) digits[character.charCodeAt(0)] = value;
digits[0x0a] = lineBreak;
digits[0x0d] = lineBreak;

/** Decodes a request body chunk by chunk. Line breaks are ignored. */
export class Base64Decoder {
  /** Number of body bytes in earlier chunks. */
  #offset = 0;
  /** The incomplete group of four characters: its bits, its length, and how much of it is padding. */
  #bits = 0;
  #length = 0;
  #padded = 0;

  /**
   * Returns the bytes of the groups that `chunk` completes.
   * @throws EtcdError InvalidArgument with the offset of a character that is not valid at its position.
   */
  decode(chunk: Uint8Array): Uint8Array {
    const bytes = new Uint8Array(((this.#length + chunk.length) >> 2) * 3);
    let size = 0;
    for (let at = 0; at < chunk.length; at++) {
      const digit = digits[chunk[at]!]!;
      if (digit === lineBreak) continue;

      // Only the last two characters of a group can be padding, and only padding can follow padding.
      if (digit === padding && this.#length >= 2) {
        this.#padded++;
      } else if (digit >= padding || this.#padded > 0) {
        throw base64Error(`invalid byte at offset ${this.#offset + at}`);
      }

      this.#bits = (this.#bits << 6) | (digit & 63);
      this.#length++;
      if (this.#length < 4) continue;

      bytes[size] = this.#bits >> 16;
      bytes[size + 1] = this.#bits >> 8;
      bytes[size + 2] = this.#bits;
      size += 3 - this.#padded;
      this.#bits = 0;
      this.#length = 0;
      this.#padded = 0;
    }
    this.#offset += chunk.length;
    return bytes.subarray(0, size);
  }

  /** @throws EtcdError InvalidArgument if the body ended inside a group. */
  end(): void {
    if (this.#length > 0) throw base64Error("the last group has fewer than four characters");
  }
}

const base64Error = (problem: string) =>
  new EtcdError(GrpcCode.invalidArgument, `protocol error: expected a padded base64 body: ${problem}`);

export function encodeBase64({ buffer, byteOffset, length }: Uint8Array): Uint8Array {
  return Buffer.from(Buffer.from(buffer, byteOffset, length).toString("base64"), "latin1");
}

/** Input bytes per encoded chunk. A multiple of three, so that no padding is needed. */
const sliceBytes = 48 * 1024;

/** Encodes the concatenation of `chunks`. Only the end is padded, so the length is known in advance. */
export function* encodeBase64Chunks(chunks: Iterable<Uint8Array>): Generator<Uint8Array> {
  let held: Uint8Array = new Uint8Array(0);
  for (const chunk of chunks) {
    // An empty chunk is a pause.
    if (chunk.length === 0) yield chunk;
    for (let at = 0; at < chunk.length; at += sliceBytes) {
      const end = held.length - (held.length % 3);
      if (end > 0) yield encodeBase64(held.subarray(0, end));
      held = Buffer.concat([held.subarray(end), chunk.subarray(at, at + sliceBytes)]);
    }
  }
  if (held.length > 0) yield encodeBase64(held);
}
