/**
 * Admits only the new data that the disk can take. Every entry in the log must reach the backend before a
 * later compaction can run, so a member that accepted more could never free any space again.
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { Entry } from "../../codec/raftpb/entry.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { type Backend, headroomBytesMin } from "../../storage/backend/backend.ts";
import { Proposal, type Proposals } from "../apply/proposal.ts";
import type { DiskSpaceMonitor } from "./disk-space-monitor.ts";

/**
 * Disk space per byte of an entry or of the overlay, in the worst case: only keys, which also enlarge the
 * backend's headroom.
 */
const worstFactor = 10;
/** A write is rejected only if it does not fit once in the WAL and once in the backend. */
const leastFactor = 2;

export interface DiskAdmissionOptions {
  readonly backend: Pick<Backend, "sizes" | "sync">;
  readonly store: { readonly overlayBytes: number };
  readonly writer: { flush(): Promise<void> };
  readonly diskSpace: Pick<
    DiskSpaceMonitor,
    "isFull" | "reservedForDeletionsBytes" | "whenFull" | "unmeasuredBytesMax" | "measureFreeBytes"
  >;
  readonly proposals: Pick<Proposals, "failEntries">;
  /** Returns the error for a proposal that is rejected before it has reached the log. */
  readonly diskFullError: (proposal: Proposal) => EtcdError;
  /** Whether such a proposal waits instead, because its client is about to be sent to another member. */
  readonly delaysRejection: () => boolean;
}

function addedBytesOf({ decoded }: Entry): number {
  const request = decoded instanceof Proposal ? decoded.request : undefined;
  return request?.kind.addedBytes(request.request) ?? 0;
}

export class DiskAdmission {
  readonly #options: DiskAdmissionOptions;
  #isChecking = false;
  /** How many more bytes may be added before the free space is measured again. */
  #allowedBytes = 0;

  constructor(options: DiskAdmissionOptions) {
    this.#options = options;
  }

  /**
   * Returns how many leading entries may be proposed now, in addition to `pendingBytes` of entries that are
   * not applied yet. On a full disk, fails the proposals that add data.
   */
  admit(entries: readonly Entry[], pendingBytes: number): number {
    const fitting = this.#countFitting(entries, pendingBytes);
    const { store, diskSpace } = this.#options;
    const { unmeasuredBytesMax } = diskSpace;
    if (unmeasuredBytesMax === undefined) return fitting;

    let unwrittenBytes = store.overlayBytes + pendingBytes;
    for (let count = 0; count < fitting; count++) {
      const bytes = addedBytesOf(entries[count]!);
      if (bytes > this.#allowedBytes) {
        const wantedBytes = bytes + unmeasuredBytesMax;
        const isShort = diskSpace.measureFreeBytes() < worstFactor * (unwrittenBytes + wantedBytes);
        if (isShort) {
          void this.#allowAfterSync(wantedBytes);
          return count;
        }
        this.#allowedBytes = wantedBytes;
      }

      this.#allowedBytes -= bytes;
      unwrittenBytes += bytes;
    }
    return fitting;
  }

  /** A sync updates the spare space, which then decides. The writer reports its failure. */
  async #allowAfterSync(bytes: number): Promise<void> {
    if (this.#isChecking) return;

    this.#isChecking = true;
    await this.#options.backend.sync().catch(() => {});
    this.#allowedBytes = bytes;
    this.#isChecking = false;
  }

  #countFitting(entries: readonly Entry[], pendingBytes: number): number {
    const { store, diskSpace, proposals, diskFullError, delaysRejection } = this.#options;
    const count = this.#countSureToFit(entries, pendingBytes);
    if (count > 0 || entries.length === 0) return count;

    if (diskSpace.isFull) {
      if (delaysRejection()) return 0;

      // The queue drops only leading entries whose proposals have failed.
      const end = entries.findIndex((entry) => addedBytesOf(entry) === 0);
      proposals.failEntries(end < 0 ? entries : entries.slice(0, end), diskFullError);
      return 0;
    }

    // The first entry is decided on its own, once nothing else is on its way to the overlay.
    if (pendingBytes > 0) return 0;
    const neededBytes = leastFactor * addedBytesOf(entries[0]!);
    if (worstFactor * store.overlayBytes + neededBytes <= this.#spareBytes) return 1;

    // A failed write is reported by the writer.
    if (!this.#isChecking) this.#check(neededBytes).catch(() => {});
    return 0;
  }

  /** Returns how many leading entries add no data, or fit even in the worst case. */
  #countSureToFit(entries: readonly Entry[], pendingBytes: number): number {
    const { store, diskSpace } = this.#options;
    let spareBytes = this.#spareBytes - worstFactor * (store.overlayBytes + pendingBytes);
    for (let count = 0; count < entries.length; count++) {
      const entry = entries[count]!;
      spareBytes -= worstFactor * entry.data.length;

      const lacksSpace = spareBytes < 0 || diskSpace.isFull;
      if (lacksSpace && addedBytesOf(entry) > 0) return count;
    }
    return entries.length;
  }

  get #spareBytes(): number {
    const { backend, diskSpace } = this.#options;
    return (backend.sizes().spareBytes ?? Number.POSITIVE_INFINITY) + diskSpace.reservedForDeletionsBytes;
  }

  /** Replaces the estimate for the overlay with a measurement. */
  async #check(neededBytes: number): Promise<void> {
    this.#isChecking = true;
    try {
      await this.#options.writer.flush();
      await this.#requireSpace(neededBytes);
    } finally {
      this.#isChecking = false;
    }
  }

  /**
   * Measures the spare space, and releases the reserve until that is at least `bytes` or the disk is full.
   */
  async #requireSpace(bytes: number): Promise<void> {
    const { backend, diskSpace } = this.#options;
    for (;;) {
      await backend.sync();
      if (this.#spareBytes >= bytes || diskSpace.isFull) return;

      const kept = humanBytes(headroomBytesMin + (backend.sizes().deletionBytes ?? 0));
      await diskSpace.whenFull(new Error(`no space left, apart from ${kept} that deletions need`));
    }
  }
}
