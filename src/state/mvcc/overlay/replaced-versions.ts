/**
 * Passes the backend versions that writes replace on to watchers of previous values. A compare-and-swap has
 * just read that version, so its event need not read it again. Nothing is kept until a watcher requests a
 * previous value.
 */

import { type ByteLimit, currentBytes } from "../../../lib/byte-limit.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { BinaryKey, Version } from "../../../storage/backend/backend.ts";

/** Memory used by an entry in addition to its key and value. */
const entryOverheadBytes = 200;

const bytesOf = ({ key, value }: Version): number => entryOverheadBytes + key.length + value.length;

export class ReplacedVersions {
  readonly #limitBytes: ByteLimit;
  readonly #entries = new Map<BinaryKey, { readonly version: Version; readonly revision: Revision }>();
  #bytes = 0;
  #isWanted = false;

  constructor(limitBytes: ByteLimit) {
    this.#limitBytes = limitBytes;
  }

  /** Whether `take` was called since the last time that unclaimed versions reached the limit. */
  get isWanted(): boolean {
    return this.#isWanted;
  }

  /** Records that `version` was the state of its key at `revision`. */
  add(version: Version, revision: Revision): void {
    this.#remove(version.key);
    this.#entries.set(version.key, { version, revision });
    this.#bytes += bytesOf(version);
    if (this.#bytes > currentBytes(this.#limitBytes)) this.clear();
  }

  /**
   * Removes and returns the key's state at `revision`, which may be a tombstone. Undefined if it is not
   * known.
   */
  take(key: BinaryKey, revision: Revision): Version | undefined {
    this.#isWanted = true;
    return this.#entries.get(key)?.revision === revision ? this.#remove(key) : undefined;
  }

  clear(): void {
    this.#entries.clear();
    this.#bytes = 0;
    this.#isWanted = false;
  }

  #remove(key: BinaryKey): Version | undefined {
    const version = this.#entries.get(key)?.version;
    if (version === undefined) return undefined;
    this.#entries.delete(key);
    this.#bytes -= bytesOf(version);
    return version;
  }
}
