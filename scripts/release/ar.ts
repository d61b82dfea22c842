/** The `ar` format used by Debian packages. Each member is preceded by a 60-byte header. */

const magic = "!<arch>\n";
const headerBytes = 60;

/**
 * Returns the archive's members by name.
 * @throws Error if it is not a valid ar file.
 */
export function readAr(bytes: Buffer): Map<string, Buffer> {
  if (bytes.toString("latin1", 0, magic.length) !== magic) throw new Error("not an ar file");
  const parts = new Map<string, Buffer>();
  for (let at = magic.length; at < bytes.length;) {
    const header = bytes.toString("latin1", at, at + headerBytes);
    const length = Number(header.slice(48, 58));
    const start = at + headerBytes;
    if (!header.endsWith("`\n") || !Number.isInteger(length) || start + length > bytes.length)
      throw new Error(`corrupt ar file at byte ${at}`);
    parts.set(header.slice(0, 16).trim().replace(/\/$/, ""), bytes.subarray(start, start + length));
    at = start + length + (length % 2);
  }
  return parts;
}
