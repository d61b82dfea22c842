// Written by scripts/message-tables.ts from mvccpb/kv.proto: `npm run gen`.


export interface KeyValue {
  key: Uint8Array;
  create_revision: bigint;
  mod_revision: bigint;
  version: bigint;
  value: Uint8Array;
  lease: bigint;
}

export interface Event {
  type: number;
  kv: KeyValue | undefined;
  prev_kv: KeyValue | undefined;
}
