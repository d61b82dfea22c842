/** A minimal state machine that records the text of each applied entry. */
import { type ConfState, emptyConfState, type SnapshotMetadata } from "../../codec/raftpb/entry.ts";

export interface MachineState {
  /** The applied index. */
  readonly index: number;
  readonly confState: ConfState;
  /** The applied texts, oldest first. Empty entries are omitted. */
  readonly texts: string[];
}

export const emptyMachine: MachineState = { index: 0, confState: emptyConfState, texts: [] };

/** Returns an independent copy. */
export function copyState(state: MachineState): MachineState {
  return { ...state, texts: state.texts.slice() };
}

export function toBytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function toText(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

/** Serializes the state as snapshot data. */
export function machineToBytes(state: MachineState): Uint8Array {
  return toBytes(JSON.stringify(state.texts));
}

export function machineFromBytes(metadata: SnapshotMetadata, data: Uint8Array): MachineState {
  const texts = JSON.parse(toText(data)) as string[];
  return { index: metadata.index, confState: metadata.confState, texts };
}
