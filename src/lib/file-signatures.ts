/** Recognizes binary files by their first bytes, so that an error can say what a file is. */

/** The first bytes of each format, in hex. */
const compressions = {
  gzip: "1f8b08",
  zip: "504b0304",
  zstd: "28b52ffd",
  xz: "fd377a585a00",
  bzip2: "425a68",
  lz4: "04224d18",
};

/** The first page of a snapshot has bbolt's magic number. That of a stopped member follows a header. */
const bboltMagic = "edda0ced";
const bboltMagicOffsets = [16, 1536 + 16];

const hasHex = (head: Uint8Array, at: number, hex: string): boolean =>
  hex.match(/../g)!.every((byte, index) => head[at + index] === Number.parseInt(byte, 16));

const hasText = (head: Uint8Array, at: number, text: string): boolean =>
  String.fromCharCode(...head.subarray(at, at + text.length)) === text;

export const compressionOf = (head: Uint8Array): string | undefined =>
  Object.entries(compressions).find(([, magic]) => hasHex(head, 0, magic))?.[0];

export const isTarArchive = (head: Uint8Array): boolean => hasText(head, 257, "ustar");

export const isEncrypted = (head: Uint8Array): boolean => hasText(head, 0, "age-encryption.org/");

/** Describes a file that should be text. Text can start like these, so call it only after a failure. */
export function describeBinaryFile(head: Uint8Array): string | undefined {
  const compression = compressionOf(head);
  if (compression) return `the file is compressed with ${compression}: decompress it first`;
  if (isTarArchive(head)) return "the file is a tar archive: extract it first";
  if (isEncrypted(head)) return "the file is encrypted: decrypt it with `age --decrypt`";
  if (hasText(head, 0, "SQLite format 3\0")) return "the file is an SQLite database, expected text";

  const isSnapshot = bboltMagicOffsets.some((at) => hasHex(head, at, bboltMagic));
  if (!isSnapshot) return undefined;
  return "the file is a snapshot, expected text: restore it with `etclite utl snapshot restore`";
}
