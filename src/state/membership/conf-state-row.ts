/**
 * The ConfState in the backend, stored as etcd stores it: JSON in the "meta" bucket. Backups include it, and
 * startup reads the voters from it.
 */

import type { ConfState } from "../../codec/raftpb/entry.ts";
import type { MemberId } from "../../lib/ids.ts";
import { decodeUtf8, encodeUtf8 } from "../../lib/utf8.ts";
import type { Backend, MetaChange } from "../../storage/backend/backend.ts";

export const metaBucket = "meta";
export const confStateKey = "confState";

export function confStateRow(state: ConfState): MetaChange {
  return { bucket: metaBucket, key: confStateKey, value: encodeUtf8(confStateToJson(state)) };
}

/** Reads the stored ConfState; undefined if no entry was ever applied to the backend. */
export function storedConfState(backend: Pick<Backend, "meta">): ConfState | undefined {
  // The "meta" bucket has only a few rows.
  const row = backend.meta(metaBucket, undefined, 1000).find(({ key }) => key === confStateKey);
  return row && confStateFromJson(row.value);
}

/** Encoded by hand because IDs are 64-bit integers. */
export function confStateToJson(state: ConfState): string {
  const lists = [
    ["voters", state.voters],
    ["learners", state.learners],
    ["voters_outgoing", state.votersOutgoing],
    ["learners_next", state.learnersNext],
  ] as const;
  const fields = lists
    .filter(([, ids]) => ids.length > 0)
    .map(([name, ids]) => `"${name}":[${ids.join(",")}]`);
  return `{${[...fields, `"auto_leave":${state.autoLeave}`].join(",")}}`;
}

export function confStateFromJson(bytes: Uint8Array): ConfState {
  // Quote the IDs first: parsing them as numbers would lose precision.
  const quoted = decodeUtf8(bytes).replaceAll(/\d+/g, '"$&"');
  const fields = JSON.parse(quoted) as Record<string, unknown>;
  const ids = (name: string): MemberId[] => {
    const list = fields[name];
    return Array.isArray(list) ? list.map((id) => BigInt(id as string) as MemberId) : [];
  };
  return {
    voters: ids("voters"),
    learners: ids("learners"),
    votersOutgoing: ids("voters_outgoing"),
    learnersNext: ids("learners_next"),
    autoLeave: fields["auto_leave"] === true,
  };
}
