/**
 * Records what a store responds for every retained revision, so that kine and the imported data can be
 * compared.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { CompactedError, type EtcdClient, type KeyValue } from "../../../src/client/entry/client.ts";

export interface History {
  readonly revision: number;
  /** The keys at each revision, from `revision` down to the compact revision. */
  readonly states: readonly (readonly string[])[];
  /** The events after the compact revision. */
  readonly events: readonly string[];
}

const digest = (kv: KeyValue): string =>
  createHash("sha256").update(kv.valueBytes).digest("hex").slice(0, 16);

/** Omits the version, which kine reports as 0. */
const describe = (kv: KeyValue): string =>
  `${kv.key} ${digest(kv)} create ${kv.createRevision} mod ${kv.modRevision} lease ${kv.lease}`;

/** `revision` must be that of a change to a key that starts with "/". */
export async function readHistory(client: EtcdClient, revision: number): Promise<History> {
  const states: string[][] = [];
  let at = revision;
  for (; at > 0; at--) {
    const state = await stateAt(client, at).catch((error) => {
      if (!(error instanceof CompactedError)) throw error;
    });
    if (state === undefined) break;
    states.push(state);
  }
  const events: string[] = [];
  const watcher = await client.watch("/", { prefix: true, startRevision: at + 2, previous: true });
  for await (const { type, kv, previous } of watcher) {
    const change = type === "put" ? describe(kv) : `${kv.key} mod ${kv.modRevision}`;
    events.push(`${type} ${change} after ${previous && `${digest(previous)} mod ${previous.modRevision}`}`);
    if (kv.modRevision >= revision) break;
  }
  return { revision, states, events };
}

async function stateAt({ kv }: EtcdClient, revision: number): Promise<string[]> {
  const keys = await kv.list("/", { prefix: true, revision });
  // This is the only key for which kine has versions.
  const compaction = await kv.get("compact_rev_key", { revision });
  return [...keys.map(describe), compaction ? `${describe(compaction)} version ${compaction.version}` : ""];
}

export async function assertSameHistory(client: EtcdClient, expected: History): Promise<void> {
  const { revision, states, events } = await readHistory(client, expected.revision);
  assert.equal(states.length, expected.states.length, "the compact revisions differ");
  for (const [i, state] of states.entries()) {
    assert.deepEqual(state, expected.states[i], `the keys differ at revision ${revision - i}`);
  }
  assert.deepEqual(events, expected.events);
}
