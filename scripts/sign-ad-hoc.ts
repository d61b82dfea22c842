/**
 * Replaces the code signature of a macOS executable with an ad hoc one, which consists only of page hashes.
 * Bun does this for arm64. For x64 it keeps the runtime's own signature, which no longer matches the file.
 * @see osfmk/kern/cs_blobs.h in XNU for the format, which is big-endian, unlike the load commands.
 */
import { createHash } from "node:crypto";

const pageShift = 12;
const pageBytes = 1 << pageShift;
const hashBytes = 32;
/** A SuperBlob with one index entry, and the fixed part of a version 0x20400 CodeDirectory. */
const superBlobBytes = 20;
const directoryBytes = 88;
const identifier = "etclite\0";

/**
 * Returns a signed copy of a 64-bit Mach-O executable that ends with a signature.
 * @throws Error if the file has another layout.
 */
export function signAdHoc(executable: Buffer): Buffer {
  const { text, linkEdit, signature } = loadCommandsOf(executable);
  const codeBytes = executable.readUInt32LE(signature + 8);
  if (codeBytes + executable.readUInt32LE(signature + 12) !== executable.length)
    throw new Error("the executable does not end with its code signature");
  const pages = Math.ceil(codeBytes / pageBytes);
  const hashesAt = directoryBytes + identifier.length;
  const signatureBytes = superBlobBytes + hashesAt + pages * hashBytes;
  const file = Buffer.alloc(codeBytes + signatureBytes);
  executable.copy(file, 0, 0, codeBytes);

  // The load commands are hashed too, so their sizes change first.
  const linkEditBytes = file.length - Number(file.readBigUInt64LE(linkEdit + 40));
  file.writeBigUInt64LE(BigInt(Math.ceil(linkEditBytes / 0x4000) * 0x4000), linkEdit + 32);
  file.writeBigUInt64LE(BigInt(linkEditBytes), linkEdit + 48);
  file.writeUInt32LE(signatureBytes, signature + 12);

  const superBlob = [0xfade0cc0, signatureBytes, 1, 0, superBlobBytes];
  // Magic, length, version, flags (ad hoc, linker-signed), two offsets, special slots, code slots, code
  // limit.
  const header = [
    0xfade0c02,
    signatureBytes - superBlobBytes,
    0x20400,
    0x20002,
    hashesAt,
    directoryBytes,
    0,
    pages,
    codeBytes,
  ];
  for (const [index, field] of [...superBlob, ...header].entries())
    file.writeUInt32BE(field, codeBytes + 4 * index);
  const directory = file.subarray(codeBytes + superBlobBytes);
  // Hash size, hash type (SHA-256), platform, page size.
  directory.set([hashBytes, 2, 0, pageShift], 36);
  // The offset and size of the executable segment, and the flag for a main binary.
  directory.writeBigUInt64BE(file.readBigUInt64LE(text + 40), 64);
  directory.writeBigUInt64BE(file.readBigUInt64LE(text + 48), 72);
  directory.writeBigUInt64BE(1n, 80);
  directory.write(identifier, directoryBytes);
  for (let page = 0; page < pages; page++) {
    const bytes = file.subarray(page * pageBytes, Math.min((page + 1) * pageBytes, codeBytes));
    directory.set(createHash("sha256").update(bytes).digest(), hashesAt + page * hashBytes);
  }
  return file;
}

/**
 * Returns the file offsets of the load commands for two segments (LC_SEGMENT_64) and for LC_CODE_SIGNATURE.
 */
function loadCommandsOf(file: Buffer): { text: number; linkEdit: number; signature: number } {
  if (file.readUInt32LE(0) !== 0xfeedfacf) throw new Error("the executable is not a 64-bit Mach-O file");
  const offsets = new Map<string, number>();
  for (let left = file.readUInt32LE(16), at = 32; left > 0; left--, at += file.readUInt32LE(at + 4)) {
    const command = file.readUInt32LE(at);
    if (command === 0x19) offsets.set(file.toString("latin1", at + 8, at + 24).replaceAll("\0", ""), at);
    if (command === 0x1d) offsets.set("LC_CODE_SIGNATURE", at);
  }
  const find = (name: string): number => {
    if (!offsets.has(name)) throw new Error(`the executable has no ${name}`);
    return offsets.get(name)!;
  };
  return { text: find("__TEXT"), linkEdit: find("__LINKEDIT"), signature: find("LC_CODE_SIGNATURE") };
}
