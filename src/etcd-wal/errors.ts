/** etcd's WAL is corrupt or incomplete. The message includes the file and, if known, the byte offset. */
export class EtcdWalError extends Error {
  constructor(file: string, offset: number | undefined, reason: string) {
    super(
      offset === undefined ? `wal: ${reason} in ${file}` : `wal: ${reason} in ${file} at offset ${offset}`,
    );
    this.name = "EtcdWalError";
  }
}
