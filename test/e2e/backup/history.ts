/** Records a cluster's keys at every revision, using a watch from the first revision. */
import assert from "node:assert/strict";
import { Client } from "../../../src/client/client.ts";
import { WatchMultiplexer } from "../../../src/client/watch-multiplexer.ts";
import type { KeyValue } from "../../../src/codec/gen/plain.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";

interface Change {
  readonly revision: number;
  readonly key: string;
  /** Undefined for a delete. */
  readonly row: string | undefined;
}

const zero = new Uint8Array(1);

/** Formats a key's value and metadata as a comparable string. */
export function rowOf(
  kv: Pick<KeyValue, "value" | "create_revision" | "mod_revision" | "version" | "lease">,
): string {
  const { create_revision, mod_revision, version, lease } = kv;
  return `${Buffer.from(kv.value).toString()} ${create_revision} ${mod_revision} ${version} ${lease}`;
}

export class History {
  readonly #client: Client;
  readonly #watcher: WatchMultiplexer;
  readonly #changes: Change[] = [];
  #end: string | undefined;

  constructor(endpoints: readonly string[]) {
    this.#client = new Client({ endpoints });
    this.#watcher = new WatchMultiplexer(this.#client, { requireLeader: false });
    void this.#follow();
  }

  async #follow(): Promise<void> {
    for await (const { events, error, isCanceled } of this.#watcher.watch({
      key: zero,
      rangeEnd: zero,
      startRevision: 1n,
    })) {
      if (isCanceled) this.#end = error ?? "canceled";
      for (const { type, kv } of events) {
        assert.ok(kv);
        const revision = Number(kv.mod_revision);
        const key = Buffer.from(kv.key).toString();
        this.#changes.push({ revision, key, row: type === 1 ? undefined : rowOf(kv) });
      }
    }
  }

  get latest(): number {
    return this.#changes.at(-1)?.revision ?? 1;
  }

  /** Waits until the watch has delivered all events up to `revision`. */
  async reaches(revision: number): Promise<void> {
    await eventually(`the watch has seen revision ${revision}`, () => {
      if (this.#end !== undefined) throw new Error(`the watch has ended: ${this.#end}`);
      return this.latest >= revision;
    });
  }

  /** Returns the keys that existed at a revision. */
  at(revision: number): Map<string, string> {
    const rows = new Map<string, string>();
    for (const change of this.#changes) {
      if (change.revision > revision) break;
      if (change.row === undefined) rows.delete(change.key);
      else rows.set(change.key, change.row);
    }
    return rows;
  }

  close(): void {
    this.#watcher.close();
    this.#client.close();
  }
}
