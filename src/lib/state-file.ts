/**
 * The format of the small files in a data directory: one line of JSON, whose last field is a checksum of the
 * others.
 */

import { crc32cOfView } from "./crc32c.ts";
import { UnknownFormatError } from "./unknown-format-error.ts";
import { encodeUtf8 } from "./utf8.ts";

function checksumOf(fields: object): number {
  const { buffer, byteOffset, length } = encodeUtf8(JSON.stringify(fields));
  return crc32cOfView(new DataView(buffer, byteOffset, length), 0, length);
}

export const encodeState = (fields: object): string =>
  `${JSON.stringify({ ...fields, crc: checksumOf(fields) })}\n`;

/** Returns undefined if `text` is corrupt. */
export function decodeState<T>(text: string): T | undefined {
  try {
    const { crc, ...fields } = JSON.parse(text);
    return crc === checksumOf(fields) ? fields : undefined;
  } catch {
    return undefined;
  }
}

/**
 * The first format has no field `version`, so a later one can identify itself by that.
 * @throws UnknownFormatError if `text`, the content of `path`, is intact and has the field.
 */
export function rejectUnknownState(text: string, path: string): void {
  const version = decodeState<{ version?: number }>(text)?.version;
  if (version !== undefined) throw new UnknownFormatError(path, version, 1);
}
