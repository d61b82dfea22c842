import { metaBytes, pageBytes, pageHeaderBytes, writeMeta } from "../../src/storage/bbolt/format.ts";

/** Restores the checksum, magic number and version in both meta pages of a bbolt file. */
export function repairMetaPages(input: Uint8Array): Uint8Array {
  const bytes = input.slice();
  const view = new DataView(bytes.buffer);
  for (const at of [pageHeaderBytes, pageBytes + pageHeaderBytes]) {
    if (at + metaBytes > bytes.length) break;
    writeMeta(view, at, {
      pageBytes: view.getUint32(at + 8, true),
      rootPage: Number(view.getBigUint64(at + 16, true)),
      freelistPage: Number(view.getBigUint64(at + 32, true)),
      pageCount: Number(view.getBigUint64(at + 40, true)),
      txid: view.getBigUint64(at + 48, true),
    });
  }
  return bytes;
}
