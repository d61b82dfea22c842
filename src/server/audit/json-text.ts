/** Fast formatting of JSON fragments. The audit log formats a line for every write. */
import { toBinaryKey } from "../../lib/binary-key.ts";

/** Longer keys and names are truncated. */
const charsMax = 1024;
const needsNoEscape = /^[ !#-[\]-~]*$/;

/** Formats a JSON string. */
export function textJson(text: string): string {
  if (text.length > charsMax)
    return JSON.stringify(`${text.slice(0, charsMax)}… (${text.length} characters)`);
  return needsNoEscape.test(text) ? `"${text}"` : JSON.stringify(text);
}

/** Formats a key as a JSON string, or as `{"base64": …}` if it is not valid UTF-8. */
export const keyJson = (key: Uint8Array): string => binaryKeyJson(toBinaryKey(key));

/** Like `keyJson`, for a key given as a binary string. */
export function binaryKeyJson(key: string): string {
  if (key.length <= charsMax && needsNoEscape.test(key)) return `"${key}"`;
  const bytes = Buffer.from(key.slice(0, charsMax), "latin1");
  const isTruncated = key.length > charsMax;
  const text = utf8Of(bytes, isTruncated);
  if (text === undefined) return JSON.stringify({ base64: bytes.toString("base64"), bytes: key.length });
  return JSON.stringify(isTruncated ? `${text}… (${key.length} bytes)` : text);
}

/** Returns undefined for invalid UTF-8. A truncated key may end in the middle of a character. */
function utf8Of(bytes: Uint8Array, isTruncated: boolean): string | undefined {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isTruncated });
  } catch {
    return undefined;
  }
}
