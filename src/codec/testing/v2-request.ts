/** Builds v2 API requests in the form in which etcd 3.5 writes them to its log. */
import type { V2Request } from "../v2-request.ts";

/** Writes every field, including empty ones, as etcd does. */
export function encodeV2Request({ method, path, value }: V2Request, id = 7): Uint8Array {
  const text = (tag: number, content: string) => {
    const bytes = new TextEncoder().encode(content);
    return [tag, ...varint(bytes.length), ...bytes];
  };
  const rest = [0x28, 0, ...text(0x32, ""), 0x38, 0, 0x48, 0, 0x50, 0, 0x58, 0, 0x60, 0, 0x68, 0, 0x70, 0];
  const end = [0x78, 0, 0x80, 1, 0];
  return Uint8Array.of(
    0x08,
    id,
    ...text(0x12, method),
    ...text(0x1a, path),
    ...text(0x22, value),
    ...rest,
    ...end,
  );
}

const varint = (value: number): number[] => (value < 0x80 ? [value] : [(value & 0x7f) | 0x80, value >> 7]);

/** The request with which a member publishes its name and client URL. */
export const attributesRequest = (id: string, name: string, clientUrl: string): V2Request => ({
  method: "PUT",
  path: `/0/members/${id}/attributes`,
  value: JSON.stringify({ name, clientURLs: [clientUrl] }),
});
