/** The size of a member's disk, which it shares with another program. */
import type { DiskSpace } from "../../../src/lib/disk.ts";
import type { DataDisk } from "../../../src/state/persistence/disk-space-monitor.ts";

const mebibyte = 1024 * 1024;
const totalBytes = 256 * mebibyte;

export class SimDiskSpace implements DataDisk {
  readonly dir = "disk";
  readonly reserveBytes = 16 * mebibyte;
  readonly #member: { readonly usedBytes: number };
  #reservedBytes: number | undefined;
  #foreignBytes = 0;

  constructor(member: { readonly usedBytes: number }) {
    this.#member = member;
  }

  get #availableBytes(): number {
    return Math.max(0, totalBytes - this.#member.usedBytes - (this.#reservedBytes ?? 0) - this.#foreignBytes);
  }

  /** Whether a file can grow by `bytes`. */
  fits(bytes: number): boolean {
    return bytes <= this.#availableBytes;
  }

  /** The other program takes all free space except `leftBytes`. */
  fill(leftBytes: number): void {
    this.#foreignBytes += Math.max(0, this.#availableBytes - leftBytes);
  }

  /** The other program's files are deleted. */
  free(): void {
    this.#foreignBytes = 0;
  }

  async space(): Promise<DiskSpace> {
    return { availableBytes: this.#availableBytes, totalBytes };
  }

  async reservedBytes(): Promise<number | undefined> {
    return this.#reservedBytes;
  }

  async createReserve(bytes: number): Promise<boolean> {
    if (!this.fits(bytes - (this.#reservedBytes ?? 0))) return false;
    this.#reservedBytes = bytes;
    return true;
  }

  async shrinkReserve(toBytes: number): Promise<void> {
    if (this.#reservedBytes !== undefined) this.#reservedBytes = Math.min(this.#reservedBytes, toBytes);
  }
}
