/** Base64 decoding for modules that cannot use runtime APIs. */
import { fromBinaryKey } from "../../lib/binary-key.ts";

/** Every runtime has it, but the ECMAScript library does not declare it. */
const { atob } = globalThis as unknown as { atob(text: string): string };

/**
 * Decodes like Go's `base64.StdEncoding`: padding is required and line breaks are ignored. Returns undefined
 * for invalid input.
 */
export function decodeBase64(text: string): Uint8Array | undefined {
  const body = text.replace(/[\r\n]/g, "");
  if (!/^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/.test(body)) return undefined;
  return fromBinaryKey(atob(body));
}
