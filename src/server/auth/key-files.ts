/** The file access that token providers need. */
export interface KeyFiles {
  /** Reads an entire file. Rejects with a `node:fs` error. */
  read(path: string): Promise<Uint8Array>;
  /** Calls `changed` whenever one of the files is modified, created or deleted, until closed. */
  watch(paths: readonly string[], changed: () => void): { close(): void };
}
