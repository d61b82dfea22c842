/** A reference model of a backend: all versions in one array, scanned linearly for every query. */
import type { LeaseId, Revision } from "../../../lib/ids.ts";
import type { BinaryKey, KeySpan, SealedMemtable, Version } from "../backend.ts";

export class NaiveModel {
  versions: Version[] = [];
  meta = new Map<string, Map<BinaryKey, Uint8Array>>();
  revision = 1;
  compactRevision = 0;

  write(memtable: SealedMemtable): void {
    this.versions.push(...memtable.versions);
    for (const { bucket, key, value } of memtable.meta) {
      const rows = this.meta.get(bucket) ?? new Map<BinaryKey, Uint8Array>();
      this.meta.set(bucket, rows);
      if (value === undefined) rows.delete(key);
      else rows.set(key, value);
    }
    this.revision = memtable.revision;
    this.compactRevision = memtable.compactRevision;
  }

  /** Removes the versions that a completed compaction removes. */
  compact(revision: number): void {
    this.versions = this.versions.filter((version) => {
      if (version.modRevision > revision) return true;
      const next = this.versions.find((other) => other.key === version.key && isNewer(other, version));
      if (next !== undefined && next.modRevision <= revision) return false;
      return version.version > 0 || version.modRevision === revision;
    });
  }

  versionAt(key: BinaryKey, at: number): Version | undefined {
    return this.versions.findLast((version) => version.key === key && version.modRevision <= at);
  }

  nextChange(key: BinaryKey, after: number): number | undefined {
    return this.versions.find((version) => version.key === key && version.modRevision > after)?.modRevision;
  }

  latestMetadata(key: BinaryKey): Version | undefined {
    return this.versions.findLast((version) => version.key === key);
  }

  /** All live rows of the span, in key order. */
  scan(span: KeySpan, at: number): Version[] {
    const latest = new Map<BinaryKey, Version>();
    for (const version of this.versions) {
      if (version.modRevision <= at) latest.set(version.key, version);
    }

    return [...latest.keys()]
      .filter((key) => key >= span.from && (span.to === undefined || key < span.to))
      .sort()
      .map((key) => latest.get(key)!)
      .filter((version) => version.version > 0);
  }

  history(after: { revision: Revision; sub: number }): Version[] {
    return this.versions.filter((version) =>
      isNewer(version, { modRevision: after.revision, sub: after.sub }),
    );
  }

  keysOfLease(lease: LeaseId): BinaryKey[] {
    const keys = [...new Set(this.versions.map((version) => version.key))].sort();
    return keys.filter((key) => this.latestMetadata(key)!.lease === lease);
  }

  metaRows(bucket: string): { key: BinaryKey; value: Uint8Array }[] {
    const rows = [...(this.meta.get(bucket) ?? [])].map(([key, value]) => ({ key, value }));
    return rows.sort((a, b) => (a.key < b.key ? -1 : 1));
  }
}

function isNewer(a: { modRevision: number; sub: number }, b: { modRevision: number; sub: number }): boolean {
  return a.modRevision > b.modRevision || (a.modRevision === b.modRevision && a.sub > b.sub);
}
