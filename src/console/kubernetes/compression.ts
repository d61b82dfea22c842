/**
 * Opens the frame in which Kubernetes 1.38 and later can store an object: `\0k8s`, an algorithm byte, the
 * little-endian CRC-32C of all other bytes, and the body.
 * @see `pkg/storage/value/compression/format.go` in k8s.io/apiserver
 */
import { Inflate } from "fflate";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { crc32c } from "../../lib/crc32c.ts";

const magic = "\0k8s";
const algorithmAt = 4;
const checksumAt = 5;
const bodyAt = 9;
const algorithms = { verbatim: 0, deflate: 1 } as const;
/** Input is inflated in slices, so that a body that exceeds its declared length is abandoned early. */
const sliceBytes = 4_096;

/** Returns the content of a frame. Any other value is its own content, as is a frame with a `problem`. */
export function decompress(value: string): { readonly content: string; readonly problem?: string } {
  if (!value.startsWith(magic) || value.length < bodyAt) return { content: value };
  const failed = (why: string) => ({ content: value, problem: `This compressed Kubernetes value ${why}.` });

  const frame = fromBinaryKey(value);
  const body = frame.subarray(bodyAt);

  const storedChecksum = new DataView(frame.buffer).getUint32(checksumAt, true);
  const checksum = crc32c(body, crc32c(frame.subarray(0, checksumAt)));
  if (checksum !== storedChecksum) return failed("is corrupt: its checksum does not match");

  const algorithm = frame[algorithmAt];
  if (algorithm === algorithms.verbatim) return { content: value.slice(bodyAt) };
  if (algorithm !== algorithms.deflate) return failed(`uses the unknown algorithm ${algorithm}`);

  const content = inflate(body);
  return content === undefined ? failed("does not inflate to its declared length") : { content };
}

/** `body` is the content's length as a varint of at most 3 bytes, then a raw DEFLATE stream. */
function inflate(body: Uint8Array): string | undefined {
  const start = body.subarray(0, 3).findIndex((byte) => byte < 0x80) + 1;
  const length = body.subarray(0, start).reduceRight((sum, byte) => sum * 0x80 + (byte & 0x7f), 0);

  let content = "";
  const stream = new Inflate((chunk) => {
    content += toBinaryKey(chunk);
  });
  try {
    for (let at = start; at < body.length && content.length <= length; at += sliceBytes) {
      const isLast = at + sliceBytes >= body.length;
      stream.push(body.subarray(at, at + sliceBytes), isLast);
    }
  } catch {
    return undefined;
  }
  return length > 0 && content.length === length ? content : undefined;
}
