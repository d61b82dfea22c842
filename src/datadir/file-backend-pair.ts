/**
 * Manages the backend directories `store` and `store.2`. A leader's snapshot is installed into the unused
 * one, and the two then swap roles. A marker file exists next to a backend until it is complete.
 */

import { join } from "node:path";
import type { DiskFile } from "../lib/disk.ts";
import { rm, writeFile } from "../runtime/disk/claimed-files.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { diskSpace } from "../runtime/disk/disk-space.ts";
import { exists } from "../runtime/files/exists.ts";
import type { BackendPair } from "../state/snapshot/backend-pair.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { BackendClosedError, BackendCorruptError, uncheckedError } from "../storage/backend/errors.ts";
import { databaseNames, incompleteMarker, names } from "./layout.ts";

/**
 * Disk space that must remain free for the WAL and the store after a temporary file is written, in addition
 * to that file's size. On a small disk, it is an eighth of the disk.
 */
const spareBytesMax = 128 * 1024 * 1024;

interface NamedBackend {
  readonly name: string;
  readonly backend: Backend;
}

/**
 * Opens a backend. `isBulkLoad` denotes a new backend that is discarded unless it is filled completely, and
 * is read only after it has been synced. One that `isSuspect` is first checked in full.
 */
export type OpenStore = (dir: string, isBulkLoad: boolean, isSuspect?: boolean) => Promise<Backend>;

/** Opens the backends in `dir`, and removes any that is incomplete. */
export async function openBackendPair(dir: string, open: OpenStore): Promise<FileBackendPair> {
  const present: string[] = [];
  for (const name of databaseNames) {
    if (await exists(incompleteMarker(join(dir, name)))) await removeBackend(dir, name);
    else if (await exists(join(dir, name))) present.push(name);
  }
  if (present.length === 1 && present[0] === databaseNames[1]) {
    // Restore the usual name, where offline tools and operators expect the backend.
    await nodeDisk.rename(join(dir, databaseNames[1]), join(dir, databaseNames[0]));
    await nodeDisk.syncDir(dir);
    present[0] = databaseNames[0];
  }
  const opened: NamedBackend[] = [];
  try {
    for (const name of present.length > 0 ? present : [databaseNames[0]]) {
      opened.push({ name, backend: await open(join(dir, name), false) });
    }
  } catch (error) {
    await Promise.all(opened.map(({ backend }) => backend.close()));
    throw error;
  }
  // A leader's snapshot is always newer than the backend that it replaces.
  opened.sort((a, b) => a.backend.position.appliedIndex - b.backend.position.appliedIndex);
  return new FileBackendPair(dir, open, opened[0]!, opened[1]);
}

export class FileBackendPair implements BackendPair {
  readonly #dir: string;
  readonly #open: OpenStore;
  #current: NamedBackend;
  #next: NamedBackend | undefined;
  #complete: boolean;
  /** Set by `close`. Another server may own the directory afterwards. */
  #isReleased = false;

  constructor(dir: string, open: OpenStore, current: NamedBackend, next: NamedBackend | undefined) {
    this.#dir = dir;
    this.#open = open;
    this.#current = current;
    this.#next = next;
    this.#complete = next !== undefined;
  }

  get current(): Backend {
    return this.#current.backend;
  }

  get displayName(): string {
    return join(this.#dir, this.#current.name, "store.db");
  }

  get next(): Backend | undefined {
    return this.#complete ? this.#next?.backend : undefined;
  }

  async checkCurrent(): Promise<boolean> {
    const { name, backend } = this.#current;
    const kind = backend.checkAtOpen?.kind ?? "not run";
    if (kind !== "not run") return kind === "intact";

    await backend.close();
    try {
      this.#current = { name, backend: await this.#open(join(this.#dir, name), false, true) };
    } catch (error) {
      // An inconsistent store does not open, so `current` stays closed.
      const isFinding = error instanceof BackendCorruptError && !error.mayBeIoError;
      if (isFinding) return false;
      throw error;
    }

    const result = this.current.checkAtOpen;
    if (result?.kind === "not run") throw uncheckedError(this.displayName, result.problem);
    return result?.kind === "intact";
  }

  async createNext(): Promise<Backend> {
    await this.dropNext();
    this.#throwIfReleased();
    const name = this.#otherName;
    await writeFile(incompleteMarker(join(this.#dir, name)), "");
    await nodeDisk.syncDir(this.#dir);
    const backend = await this.#open(join(this.#dir, name), true);
    this.#next = { name, backend };
    return backend;
  }

  async completeNext(): Promise<void> {
    this.#throwIfReleased();
    await rm(incompleteMarker(join(this.#dir, this.#otherName)), { force: true });
    await nodeDisk.syncDir(this.#dir);
    this.#complete = true;
  }

  async dropNext(): Promise<void> {
    await this.#closeNext();
    if (!this.#isReleased) await removeBackend(this.#dir, this.#otherName);
  }

  close(): Promise<void> {
    this.#isReleased = true;
    return this.#closeNext();
  }

  async #closeNext(): Promise<void> {
    const next = this.#next;
    this.#next = undefined;
    this.#complete = false;
    await next?.backend.close();
  }

  useNext(): Backend {
    const old = this.#current;
    if (this.#next === undefined || !this.#complete)
      throw new Error("no complete replacement backend is available");
    this.#current = this.#next;
    this.#next = undefined;
    this.#complete = false;
    return old.backend;
  }

  removeOld(): Promise<void> {
    // Another snapshot may already be filling the old slot.
    if (this.#next !== undefined || this.#isReleased) return Promise.resolve();
    return removeBackend(this.#dir, this.#otherName);
  }

  async createTemporaryFile(bytes: number): Promise<DiskFile> {
    this.#throwIfReleased();
    const { availableBytes = 0, totalBytes = 0 } = (await diskSpace(this.#dir)) ?? {};
    const neededBytes = 2 * bytes + Math.min(spareBytesMax, Math.floor(totalBytes / 8));
    if (availableBytes < neededBytes)
      throw new Error(`${neededBytes} bytes must be free, but only ${availableBytes} are`);
    const path = join(this.#dir, names.spool);
    await rm(path, { force: true });
    const file = await nodeDisk.open(path, "create");
    // Unlink the open file, so that it cannot outlive the process.
    await rm(path).catch(() => {});
    return file;
  }

  #throwIfReleased(): void {
    if (this.#isReleased) throw new BackendClosedError();
  }

  get #otherName(): string {
    return this.#current.name === databaseNames[0] ? databaseNames[1] : databaseNames[0];
  }
}

/** Removes the marker last, so that the next start cleans up after a crash during removal. */
async function removeBackend(dir: string, name: string): Promise<void> {
  const hasRemains = (await exists(join(dir, name))) || (await exists(incompleteMarker(join(dir, name))));
  if (!hasRemains) return;

  await writeFile(incompleteMarker(join(dir, name)), "");
  await nodeDisk.syncDir(dir);
  await rm(join(dir, name), { recursive: true, force: true });
  await nodeDisk.syncDir(dir);
  await rm(incompleteMarker(join(dir, name)), { force: true });
  await nodeDisk.syncDir(dir);
}
