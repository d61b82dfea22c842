import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { messageOf } from "../../lib/caught.ts";
import { zlib } from "../../runtime/lazy-builtins.ts";

/**
 * Decompresses a message whose prefix has a nonzero flag. etcd links in grpc-go's gzip compressor, so clients
 * may use it. Responses stay uncompressed, which every client must accept. Output is limited to `maxBytes`,
 * so synchronous decompression is safe.
 * @throws EtcdError with grpc-go's message if the flag or data is invalid, or the output is too large.
 */
export function gunzipMessage(
  flag: number,
  message: Uint8Array,
  isGzip: boolean,
  maxBytes: number,
): Uint8Array {
  if (flag !== 1) throw internal(`grpc: received unexpected payload format ${flag}`);
  if (!isGzip) throw internal("grpc: compressed flag set with identity or empty encoding");
  try {
    const plain = zlib().gunzipSync(message, { maxOutputLength: maxBytes });
    return new Uint8Array(plain.buffer, plain.byteOffset, plain.length);
  } catch (cause) {
    const code = (cause as { code?: unknown }).code;
    if (code === "ERR_BUFFER_TOO_LARGE") {
      const text = `grpc: received message after decompression larger than max ${maxBytes}`;
      throw new EtcdError(GrpcCode.resourceExhausted, text);
    }
    const reason = messageOf(cause);
    throw internal(`grpc: failed to decompress the message: ${reason}`);
  }
}

function internal(text: string): EtcdError {
  return new EtcdError(GrpcCode.internal, text);
}
