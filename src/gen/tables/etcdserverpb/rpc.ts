// Written by scripts/message-tables.ts from etcdserverpb/rpc.proto: `npm run gen`.

import type { EnumTable, MessageTable, ServiceTable } from "../../../codec/message-table.ts";
import type * as pb from "../../etcdserverpb/rpc_pb.ts";
import { type KeyValue, KeyValueSchema, type Event, EventSchema } from "../mvccpb/kv.ts";
import { type UserAddOptions, UserAddOptionsSchema, type Permission, PermissionSchema } from "../authpb/auth.ts";

/** @internal */ export const AlarmType: typeof pb.AlarmType = { NONE: 0, NOSPACE: 1, CORRUPT: 2 };
/** @internal */ export type AlarmType = pb.AlarmType;
export const AlarmTypeSchema: EnumTable = { kind: "enum", numbers: { NONE: 0, NOSPACE: 1, CORRUPT: 2 } };

/** @internal */ export const RangeRequest_SortOrder: typeof pb.RangeRequest_SortOrder = { NONE: 0, ASCEND: 1, DESCEND: 2 };
/** @internal */ export type RangeRequest_SortOrder = pb.RangeRequest_SortOrder;
export const RangeRequest_SortOrderSchema: EnumTable = { kind: "enum", numbers: { NONE: 0, ASCEND: 1, DESCEND: 2 } };

/** @internal */ export const RangeRequest_SortTarget: typeof pb.RangeRequest_SortTarget = { KEY: 0, VERSION: 1, CREATE: 2, MOD: 3, VALUE: 4 };
/** @internal */ export type RangeRequest_SortTarget = pb.RangeRequest_SortTarget;
export const RangeRequest_SortTargetSchema: EnumTable = { kind: "enum", numbers: { KEY: 0, VERSION: 1, CREATE: 2, MOD: 3, VALUE: 4 } };

/** @internal */ export const Compare_CompareResult: typeof pb.Compare_CompareResult = { EQUAL: 0, GREATER: 1, LESS: 2, NOT_EQUAL: 3 };
/** @internal */ export type Compare_CompareResult = pb.Compare_CompareResult;
export const Compare_CompareResultSchema: EnumTable = { kind: "enum", numbers: { EQUAL: 0, GREATER: 1, LESS: 2, NOT_EQUAL: 3 } };

/** @internal */ export const Compare_CompareTarget: typeof pb.Compare_CompareTarget = { VERSION: 0, CREATE: 1, MOD: 2, VALUE: 3, LEASE: 4 };
/** @internal */ export type Compare_CompareTarget = pb.Compare_CompareTarget;
export const Compare_CompareTargetSchema: EnumTable = { kind: "enum", numbers: { VERSION: 0, CREATE: 1, MOD: 2, VALUE: 3, LEASE: 4 } };

/** @internal */ export const WatchCreateRequest_FilterType: typeof pb.WatchCreateRequest_FilterType = { NOPUT: 0, NODELETE: 1 };
/** @internal */ export type WatchCreateRequest_FilterType = pb.WatchCreateRequest_FilterType;
export const WatchCreateRequest_FilterTypeSchema: EnumTable = { kind: "enum", numbers: { NOPUT: 0, NODELETE: 1 } };

/** @internal */ export const AlarmRequest_AlarmAction: typeof pb.AlarmRequest_AlarmAction = { GET: 0, ACTIVATE: 1, DEACTIVATE: 2 };
/** @internal */ export type AlarmRequest_AlarmAction = pb.AlarmRequest_AlarmAction;
export const AlarmRequest_AlarmActionSchema: EnumTable = { kind: "enum", numbers: { GET: 0, ACTIVATE: 1, DEACTIVATE: 2 } };

/** @internal */ export const DowngradeRequest_DowngradeAction: typeof pb.DowngradeRequest_DowngradeAction = { VALIDATE: 0, ENABLE: 1, CANCEL: 2 };
/** @internal */ export type DowngradeRequest_DowngradeAction = pb.DowngradeRequest_DowngradeAction;
export const DowngradeRequest_DowngradeActionSchema: EnumTable = { kind: "enum", numbers: { VALIDATE: 0, ENABLE: 1, CANCEL: 2 } };

export interface ResponseHeader {
  cluster_id: bigint;
  member_id: bigint;
  revision: bigint;
  raft_term: bigint;
}

/** @internal */ export const ResponseHeaderSchema: MessageTable<typeof pb.ResponseHeaderSchema, ResponseHeader> = {
  kind: "message",
  typeName: "etcdserverpb.ResponseHeader",
  rows: () => [
    [1, "cluster_id", "uint64"],
    [2, "member_id", "uint64"],
    [3, "revision", "int64"],
    [4, "raft_term", "uint64"],
  ],
};

export interface RangeRequest {
  key: Uint8Array;
  range_end: Uint8Array;
  limit: bigint;
  revision: bigint;
  sort_order: number;
  sort_target: number;
  serializable: boolean;
  keys_only: boolean;
  count_only: boolean;
  min_mod_revision: bigint;
  max_mod_revision: bigint;
  min_create_revision: bigint;
  max_create_revision: bigint;
}

/** @internal */ export const RangeRequestSchema: MessageTable<typeof pb.RangeRequestSchema, RangeRequest> = {
  kind: "message",
  typeName: "etcdserverpb.RangeRequest",
  rows: () => [
    [1, "key", "bytes"],
    [2, "range_end", "bytes"],
    [3, "limit", "int64"],
    [4, "revision", "int64"],
    [5, "sort_order", RangeRequest_SortOrderSchema],
    [6, "sort_target", RangeRequest_SortTargetSchema],
    [7, "serializable", "bool"],
    [8, "keys_only", "bool"],
    [9, "count_only", "bool"],
    [10, "min_mod_revision", "int64"],
    [11, "max_mod_revision", "int64"],
    [12, "min_create_revision", "int64"],
    [13, "max_create_revision", "int64"],
  ],
};

export interface RangeResponse {
  header: ResponseHeader | undefined;
  kvs: KeyValue[];
  more: boolean;
  count: bigint;
}

/** @internal */ export const RangeResponseSchema: MessageTable<typeof pb.RangeResponseSchema, RangeResponse> = {
  kind: "message",
  typeName: "etcdserverpb.RangeResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "kvs", KeyValueSchema, "repeated"],
    [3, "more", "bool"],
    [4, "count", "int64"],
  ],
};

export interface PutRequest {
  key: Uint8Array;
  value: Uint8Array;
  lease: bigint;
  prev_kv: boolean;
  ignore_value: boolean;
  ignore_lease: boolean;
}

/** @internal */ export const PutRequestSchema: MessageTable<typeof pb.PutRequestSchema, PutRequest> = {
  kind: "message",
  typeName: "etcdserverpb.PutRequest",
  rows: () => [
    [1, "key", "bytes"],
    [2, "value", "bytes"],
    [3, "lease", "int64"],
    [4, "prev_kv", "bool"],
    [5, "ignore_value", "bool"],
    [6, "ignore_lease", "bool"],
  ],
};

export interface PutResponse {
  header: ResponseHeader | undefined;
  prev_kv: KeyValue | undefined;
}

/** @internal */ export const PutResponseSchema: MessageTable<typeof pb.PutResponseSchema, PutResponse> = {
  kind: "message",
  typeName: "etcdserverpb.PutResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "prev_kv", KeyValueSchema],
  ],
};

export interface DeleteRangeRequest {
  key: Uint8Array;
  range_end: Uint8Array;
  prev_kv: boolean;
}

/** @internal */ export const DeleteRangeRequestSchema: MessageTable<typeof pb.DeleteRangeRequestSchema, DeleteRangeRequest> = {
  kind: "message",
  typeName: "etcdserverpb.DeleteRangeRequest",
  rows: () => [
    [1, "key", "bytes"],
    [2, "range_end", "bytes"],
    [3, "prev_kv", "bool"],
  ],
};

export interface DeleteRangeResponse {
  header: ResponseHeader | undefined;
  deleted: bigint;
  prev_kvs: KeyValue[];
}

/** @internal */ export const DeleteRangeResponseSchema: MessageTable<typeof pb.DeleteRangeResponseSchema, DeleteRangeResponse> = {
  kind: "message",
  typeName: "etcdserverpb.DeleteRangeResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "deleted", "int64"],
    [3, "prev_kvs", KeyValueSchema, "repeated"],
  ],
};

export interface RequestOp {
  request_range: RangeRequest | undefined;
  request_put: PutRequest | undefined;
  request_delete_range: DeleteRangeRequest | undefined;
  request_txn: TxnRequest | undefined;
}

/** @internal */ export const RequestOpSchema: MessageTable<typeof pb.RequestOpSchema, RequestOp> = {
  kind: "message",
  typeName: "etcdserverpb.RequestOp",
  rows: () => [
    [1, "request_range", RangeRequestSchema, "request"],
    [2, "request_put", PutRequestSchema, "request"],
    [3, "request_delete_range", DeleteRangeRequestSchema, "request"],
    [4, "request_txn", TxnRequestSchema, "request"],
  ],
};

export interface ResponseOp {
  response_range: RangeResponse | undefined;
  response_put: PutResponse | undefined;
  response_delete_range: DeleteRangeResponse | undefined;
  response_txn: TxnResponse | undefined;
}

/** @internal */ export const ResponseOpSchema: MessageTable<typeof pb.ResponseOpSchema, ResponseOp> = {
  kind: "message",
  typeName: "etcdserverpb.ResponseOp",
  rows: () => [
    [1, "response_range", RangeResponseSchema, "response"],
    [2, "response_put", PutResponseSchema, "response"],
    [3, "response_delete_range", DeleteRangeResponseSchema, "response"],
    [4, "response_txn", TxnResponseSchema, "response"],
  ],
};

export interface Compare {
  result: number;
  target: number;
  key: Uint8Array;
  version: bigint | undefined;
  create_revision: bigint | undefined;
  mod_revision: bigint | undefined;
  value: Uint8Array | undefined;
  lease: bigint | undefined;
  range_end: Uint8Array;
}

/** @internal */ export const CompareSchema: MessageTable<typeof pb.CompareSchema, Compare> = {
  kind: "message",
  typeName: "etcdserverpb.Compare",
  rows: () => [
    [1, "result", Compare_CompareResultSchema],
    [2, "target", Compare_CompareTargetSchema],
    [3, "key", "bytes"],
    [4, "version", "int64", "target_union"],
    [5, "create_revision", "int64", "target_union"],
    [6, "mod_revision", "int64", "target_union"],
    [7, "value", "bytes", "target_union"],
    [8, "lease", "int64", "target_union"],
    [64, "range_end", "bytes"],
  ],
};

export interface TxnRequest {
  compare: Compare[];
  success: RequestOp[];
  failure: RequestOp[];
}

/** @internal */ export const TxnRequestSchema: MessageTable<typeof pb.TxnRequestSchema, TxnRequest> = {
  kind: "message",
  typeName: "etcdserverpb.TxnRequest",
  rows: () => [
    [1, "compare", CompareSchema, "repeated"],
    [2, "success", RequestOpSchema, "repeated"],
    [3, "failure", RequestOpSchema, "repeated"],
  ],
};

export interface TxnResponse {
  header: ResponseHeader | undefined;
  succeeded: boolean;
  responses: ResponseOp[];
}

/** @internal */ export const TxnResponseSchema: MessageTable<typeof pb.TxnResponseSchema, TxnResponse> = {
  kind: "message",
  typeName: "etcdserverpb.TxnResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "succeeded", "bool"],
    [3, "responses", ResponseOpSchema, "repeated"],
  ],
};

export interface CompactionRequest {
  revision: bigint;
  physical: boolean;
}

/** @internal */ export const CompactionRequestSchema: MessageTable<typeof pb.CompactionRequestSchema, CompactionRequest> = {
  kind: "message",
  typeName: "etcdserverpb.CompactionRequest",
  rows: () => [
    [1, "revision", "int64"],
    [2, "physical", "bool"],
  ],
};

export interface CompactionResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const CompactionResponseSchema: MessageTable<typeof pb.CompactionResponseSchema, CompactionResponse> = {
  kind: "message",
  typeName: "etcdserverpb.CompactionResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface HashRequest {
}

/** @internal */ export const HashRequestSchema: MessageTable<typeof pb.HashRequestSchema, HashRequest> = {
  kind: "message",
  typeName: "etcdserverpb.HashRequest",
  rows: () => [],
};

export interface HashKVRequest {
  revision: bigint;
}

/** @internal */ export const HashKVRequestSchema: MessageTable<typeof pb.HashKVRequestSchema, HashKVRequest> = {
  kind: "message",
  typeName: "etcdserverpb.HashKVRequest",
  rows: () => [
    [1, "revision", "int64"],
  ],
};

export interface HashKVResponse {
  header: ResponseHeader | undefined;
  hash: number;
  compact_revision: bigint;
  hash_revision: bigint;
}

/** @internal */ export const HashKVResponseSchema: MessageTable<typeof pb.HashKVResponseSchema, HashKVResponse> = {
  kind: "message",
  typeName: "etcdserverpb.HashKVResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "hash", "uint32"],
    [3, "compact_revision", "int64"],
    [4, "hash_revision", "int64"],
  ],
};

export interface HashResponse {
  header: ResponseHeader | undefined;
  hash: number;
}

/** @internal */ export const HashResponseSchema: MessageTable<typeof pb.HashResponseSchema, HashResponse> = {
  kind: "message",
  typeName: "etcdserverpb.HashResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "hash", "uint32"],
  ],
};

export interface SnapshotRequest {
}

/** @internal */ export const SnapshotRequestSchema: MessageTable<typeof pb.SnapshotRequestSchema, SnapshotRequest> = {
  kind: "message",
  typeName: "etcdserverpb.SnapshotRequest",
  rows: () => [],
};

export interface SnapshotResponse {
  header: ResponseHeader | undefined;
  remaining_bytes: bigint;
  blob: Uint8Array;
  version: string;
}

/** @internal */ export const SnapshotResponseSchema: MessageTable<typeof pb.SnapshotResponseSchema, SnapshotResponse> = {
  kind: "message",
  typeName: "etcdserverpb.SnapshotResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "remaining_bytes", "uint64"],
    [3, "blob", "bytes"],
    [4, "version", "string"],
  ],
};

export interface WatchRequest {
  create_request: WatchCreateRequest | undefined;
  cancel_request: WatchCancelRequest | undefined;
  progress_request: WatchProgressRequest | undefined;
}

/** @internal */ export const WatchRequestSchema: MessageTable<typeof pb.WatchRequestSchema, WatchRequest> = {
  kind: "message",
  typeName: "etcdserverpb.WatchRequest",
  rows: () => [
    [1, "create_request", WatchCreateRequestSchema, "request_union"],
    [2, "cancel_request", WatchCancelRequestSchema, "request_union"],
    [3, "progress_request", WatchProgressRequestSchema, "request_union"],
  ],
};

export interface WatchCreateRequest {
  key: Uint8Array;
  range_end: Uint8Array;
  start_revision: bigint;
  progress_notify: boolean;
  filters: number[];
  prev_kv: boolean;
  watch_id: bigint;
  fragment: boolean;
}

/** @internal */ export const WatchCreateRequestSchema: MessageTable<typeof pb.WatchCreateRequestSchema, WatchCreateRequest> = {
  kind: "message",
  typeName: "etcdserverpb.WatchCreateRequest",
  rows: () => [
    [1, "key", "bytes"],
    [2, "range_end", "bytes"],
    [3, "start_revision", "int64"],
    [4, "progress_notify", "bool"],
    [5, "filters", WatchCreateRequest_FilterTypeSchema, "repeated"],
    [6, "prev_kv", "bool"],
    [7, "watch_id", "int64"],
    [8, "fragment", "bool"],
  ],
};

export interface WatchCancelRequest {
  watch_id: bigint;
}

/** @internal */ export const WatchCancelRequestSchema: MessageTable<typeof pb.WatchCancelRequestSchema, WatchCancelRequest> = {
  kind: "message",
  typeName: "etcdserverpb.WatchCancelRequest",
  rows: () => [
    [1, "watch_id", "int64"],
  ],
};

export interface WatchProgressRequest {
}

/** @internal */ export const WatchProgressRequestSchema: MessageTable<typeof pb.WatchProgressRequestSchema, WatchProgressRequest> = {
  kind: "message",
  typeName: "etcdserverpb.WatchProgressRequest",
  rows: () => [],
};

export interface WatchResponse {
  header: ResponseHeader | undefined;
  watch_id: bigint;
  created: boolean;
  canceled: boolean;
  compact_revision: bigint;
  cancel_reason: string;
  fragment: boolean;
  events: Event[];
}

/** @internal */ export const WatchResponseSchema: MessageTable<typeof pb.WatchResponseSchema, WatchResponse> = {
  kind: "message",
  typeName: "etcdserverpb.WatchResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "watch_id", "int64"],
    [3, "created", "bool"],
    [4, "canceled", "bool"],
    [5, "compact_revision", "int64"],
    [6, "cancel_reason", "string"],
    [7, "fragment", "bool"],
    [11, "events", EventSchema, "repeated"],
  ],
};

export interface LeaseGrantRequest {
  TTL: bigint;
  ID: bigint;
}

/** @internal */ export const LeaseGrantRequestSchema: MessageTable<typeof pb.LeaseGrantRequestSchema, LeaseGrantRequest> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseGrantRequest",
  rows: () => [
    [1, "TTL", "int64"],
    [2, "ID", "int64"],
  ],
};

export interface LeaseGrantResponse {
  header: ResponseHeader | undefined;
  ID: bigint;
  TTL: bigint;
  error: string;
}

/** @internal */ export const LeaseGrantResponseSchema: MessageTable<typeof pb.LeaseGrantResponseSchema, LeaseGrantResponse> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseGrantResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "ID", "int64"],
    [3, "TTL", "int64"],
    [4, "error", "string"],
  ],
};

export interface LeaseRevokeRequest {
  ID: bigint;
}

/** @internal */ export const LeaseRevokeRequestSchema: MessageTable<typeof pb.LeaseRevokeRequestSchema, LeaseRevokeRequest> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseRevokeRequest",
  rows: () => [
    [1, "ID", "int64"],
  ],
};

export interface LeaseRevokeResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const LeaseRevokeResponseSchema: MessageTable<typeof pb.LeaseRevokeResponseSchema, LeaseRevokeResponse> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseRevokeResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface LeaseCheckpoint {
  ID: bigint;
  remaining_TTL: bigint;
}

/** @internal */ export const LeaseCheckpointSchema: MessageTable<typeof pb.LeaseCheckpointSchema, LeaseCheckpoint> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseCheckpoint",
  rows: () => [
    [1, "ID", "int64"],
    [2, "remaining_TTL", "int64"],
  ],
};

export interface LeaseCheckpointRequest {
  checkpoints: LeaseCheckpoint[];
}

/** @internal */ export const LeaseCheckpointRequestSchema: MessageTable<typeof pb.LeaseCheckpointRequestSchema, LeaseCheckpointRequest> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseCheckpointRequest",
  rows: () => [
    [1, "checkpoints", LeaseCheckpointSchema, "repeated"],
  ],
};

export interface LeaseCheckpointResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const LeaseCheckpointResponseSchema: MessageTable<typeof pb.LeaseCheckpointResponseSchema, LeaseCheckpointResponse> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseCheckpointResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface LeaseKeepAliveRequest {
  ID: bigint;
}

/** @internal */ export const LeaseKeepAliveRequestSchema: MessageTable<typeof pb.LeaseKeepAliveRequestSchema, LeaseKeepAliveRequest> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseKeepAliveRequest",
  rows: () => [
    [1, "ID", "int64"],
  ],
};

export interface LeaseKeepAliveResponse {
  header: ResponseHeader | undefined;
  ID: bigint;
  TTL: bigint;
}

/** @internal */ export const LeaseKeepAliveResponseSchema: MessageTable<typeof pb.LeaseKeepAliveResponseSchema, LeaseKeepAliveResponse> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseKeepAliveResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "ID", "int64"],
    [3, "TTL", "int64"],
  ],
};

export interface LeaseTimeToLiveRequest {
  ID: bigint;
  keys: boolean;
}

/** @internal */ export const LeaseTimeToLiveRequestSchema: MessageTable<typeof pb.LeaseTimeToLiveRequestSchema, LeaseTimeToLiveRequest> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseTimeToLiveRequest",
  rows: () => [
    [1, "ID", "int64"],
    [2, "keys", "bool"],
  ],
};

export interface LeaseTimeToLiveResponse {
  header: ResponseHeader | undefined;
  ID: bigint;
  TTL: bigint;
  grantedTTL: bigint;
  keys: Uint8Array[];
}

/** @internal */ export const LeaseTimeToLiveResponseSchema: MessageTable<typeof pb.LeaseTimeToLiveResponseSchema, LeaseTimeToLiveResponse> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseTimeToLiveResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "ID", "int64"],
    [3, "TTL", "int64"],
    [4, "grantedTTL", "int64"],
    [5, "keys", "bytes", "repeated"],
  ],
};

export interface LeaseLeasesRequest {
}

/** @internal */ export const LeaseLeasesRequestSchema: MessageTable<typeof pb.LeaseLeasesRequestSchema, LeaseLeasesRequest> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseLeasesRequest",
  rows: () => [],
};

export interface LeaseStatus {
  ID: bigint;
}

/** @internal */ export const LeaseStatusSchema: MessageTable<typeof pb.LeaseStatusSchema, LeaseStatus> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseStatus",
  rows: () => [
    [1, "ID", "int64"],
  ],
};

export interface LeaseLeasesResponse {
  header: ResponseHeader | undefined;
  leases: LeaseStatus[];
}

/** @internal */ export const LeaseLeasesResponseSchema: MessageTable<typeof pb.LeaseLeasesResponseSchema, LeaseLeasesResponse> = {
  kind: "message",
  typeName: "etcdserverpb.LeaseLeasesResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "leases", LeaseStatusSchema, "repeated"],
  ],
};

export interface Member {
  ID: bigint;
  name: string;
  peerURLs: string[];
  clientURLs: string[];
  isLearner: boolean;
}

/** @internal */ export const MemberSchema: MessageTable<typeof pb.MemberSchema, Member> = {
  kind: "message",
  typeName: "etcdserverpb.Member",
  rows: () => [
    [1, "ID", "uint64"],
    [2, "name", "string"],
    [3, "peerURLs", "string", "repeated"],
    [4, "clientURLs", "string", "repeated"],
    [5, "isLearner", "bool"],
  ],
};

export interface MemberAddRequest {
  peerURLs: string[];
  isLearner: boolean;
}

/** @internal */ export const MemberAddRequestSchema: MessageTable<typeof pb.MemberAddRequestSchema, MemberAddRequest> = {
  kind: "message",
  typeName: "etcdserverpb.MemberAddRequest",
  rows: () => [
    [1, "peerURLs", "string", "repeated"],
    [2, "isLearner", "bool"],
  ],
};

export interface MemberAddResponse {
  header: ResponseHeader | undefined;
  member: Member | undefined;
  members: Member[];
}

/** @internal */ export const MemberAddResponseSchema: MessageTable<typeof pb.MemberAddResponseSchema, MemberAddResponse> = {
  kind: "message",
  typeName: "etcdserverpb.MemberAddResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "member", MemberSchema],
    [3, "members", MemberSchema, "repeated"],
  ],
};

export interface MemberRemoveRequest {
  ID: bigint;
}

/** @internal */ export const MemberRemoveRequestSchema: MessageTable<typeof pb.MemberRemoveRequestSchema, MemberRemoveRequest> = {
  kind: "message",
  typeName: "etcdserverpb.MemberRemoveRequest",
  rows: () => [
    [1, "ID", "uint64"],
  ],
};

export interface MemberRemoveResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

/** @internal */ export const MemberRemoveResponseSchema: MessageTable<typeof pb.MemberRemoveResponseSchema, MemberRemoveResponse> = {
  kind: "message",
  typeName: "etcdserverpb.MemberRemoveResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "members", MemberSchema, "repeated"],
  ],
};

export interface MemberUpdateRequest {
  ID: bigint;
  peerURLs: string[];
}

/** @internal */ export const MemberUpdateRequestSchema: MessageTable<typeof pb.MemberUpdateRequestSchema, MemberUpdateRequest> = {
  kind: "message",
  typeName: "etcdserverpb.MemberUpdateRequest",
  rows: () => [
    [1, "ID", "uint64"],
    [2, "peerURLs", "string", "repeated"],
  ],
};

export interface MemberUpdateResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

/** @internal */ export const MemberUpdateResponseSchema: MessageTable<typeof pb.MemberUpdateResponseSchema, MemberUpdateResponse> = {
  kind: "message",
  typeName: "etcdserverpb.MemberUpdateResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "members", MemberSchema, "repeated"],
  ],
};

export interface MemberListRequest {
  linearizable: boolean;
}

/** @internal */ export const MemberListRequestSchema: MessageTable<typeof pb.MemberListRequestSchema, MemberListRequest> = {
  kind: "message",
  typeName: "etcdserverpb.MemberListRequest",
  rows: () => [
    [1, "linearizable", "bool"],
  ],
};

export interface MemberListResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

/** @internal */ export const MemberListResponseSchema: MessageTable<typeof pb.MemberListResponseSchema, MemberListResponse> = {
  kind: "message",
  typeName: "etcdserverpb.MemberListResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "members", MemberSchema, "repeated"],
  ],
};

export interface MemberPromoteRequest {
  ID: bigint;
}

/** @internal */ export const MemberPromoteRequestSchema: MessageTable<typeof pb.MemberPromoteRequestSchema, MemberPromoteRequest> = {
  kind: "message",
  typeName: "etcdserverpb.MemberPromoteRequest",
  rows: () => [
    [1, "ID", "uint64"],
  ],
};

export interface MemberPromoteResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

/** @internal */ export const MemberPromoteResponseSchema: MessageTable<typeof pb.MemberPromoteResponseSchema, MemberPromoteResponse> = {
  kind: "message",
  typeName: "etcdserverpb.MemberPromoteResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "members", MemberSchema, "repeated"],
  ],
};

export interface DefragmentRequest {
}

/** @internal */ export const DefragmentRequestSchema: MessageTable<typeof pb.DefragmentRequestSchema, DefragmentRequest> = {
  kind: "message",
  typeName: "etcdserverpb.DefragmentRequest",
  rows: () => [],
};

export interface DefragmentResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const DefragmentResponseSchema: MessageTable<typeof pb.DefragmentResponseSchema, DefragmentResponse> = {
  kind: "message",
  typeName: "etcdserverpb.DefragmentResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface MoveLeaderRequest {
  targetID: bigint;
}

/** @internal */ export const MoveLeaderRequestSchema: MessageTable<typeof pb.MoveLeaderRequestSchema, MoveLeaderRequest> = {
  kind: "message",
  typeName: "etcdserverpb.MoveLeaderRequest",
  rows: () => [
    [1, "targetID", "uint64"],
  ],
};

export interface MoveLeaderResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const MoveLeaderResponseSchema: MessageTable<typeof pb.MoveLeaderResponseSchema, MoveLeaderResponse> = {
  kind: "message",
  typeName: "etcdserverpb.MoveLeaderResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AlarmRequest {
  action: number;
  memberID: bigint;
  alarm: number;
}

/** @internal */ export const AlarmRequestSchema: MessageTable<typeof pb.AlarmRequestSchema, AlarmRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AlarmRequest",
  rows: () => [
    [1, "action", AlarmRequest_AlarmActionSchema],
    [2, "memberID", "uint64"],
    [3, "alarm", AlarmTypeSchema],
  ],
};

export interface AlarmMember {
  memberID: bigint;
  alarm: number;
}

/** @internal */ export const AlarmMemberSchema: MessageTable<typeof pb.AlarmMemberSchema, AlarmMember> = {
  kind: "message",
  typeName: "etcdserverpb.AlarmMember",
  rows: () => [
    [1, "memberID", "uint64"],
    [2, "alarm", AlarmTypeSchema],
  ],
};

export interface AlarmResponse {
  header: ResponseHeader | undefined;
  alarms: AlarmMember[];
}

/** @internal */ export const AlarmResponseSchema: MessageTable<typeof pb.AlarmResponseSchema, AlarmResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AlarmResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "alarms", AlarmMemberSchema, "repeated"],
  ],
};

export interface DowngradeRequest {
  action: number;
  version: string;
}

/** @internal */ export const DowngradeRequestSchema: MessageTable<typeof pb.DowngradeRequestSchema, DowngradeRequest> = {
  kind: "message",
  typeName: "etcdserverpb.DowngradeRequest",
  rows: () => [
    [1, "action", DowngradeRequest_DowngradeActionSchema],
    [2, "version", "string"],
  ],
};

export interface DowngradeResponse {
  header: ResponseHeader | undefined;
  version: string;
}

/** @internal */ export const DowngradeResponseSchema: MessageTable<typeof pb.DowngradeResponseSchema, DowngradeResponse> = {
  kind: "message",
  typeName: "etcdserverpb.DowngradeResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "version", "string"],
  ],
};

export interface DowngradeVersionTestRequest {
  ver: string;
}

/** @internal */ export const DowngradeVersionTestRequestSchema: MessageTable<typeof pb.DowngradeVersionTestRequestSchema, DowngradeVersionTestRequest> = {
  kind: "message",
  typeName: "etcdserverpb.DowngradeVersionTestRequest",
  rows: () => [
    [1, "ver", "string"],
  ],
};

export interface StatusRequest {
}

/** @internal */ export const StatusRequestSchema: MessageTable<typeof pb.StatusRequestSchema, StatusRequest> = {
  kind: "message",
  typeName: "etcdserverpb.StatusRequest",
  rows: () => [],
};

export interface StatusResponse {
  header: ResponseHeader | undefined;
  version: string;
  dbSize: bigint;
  leader: bigint;
  raftIndex: bigint;
  raftTerm: bigint;
  raftAppliedIndex: bigint;
  errors: string[];
  dbSizeInUse: bigint;
  isLearner: boolean;
  storageVersion: string;
  dbSizeQuota: bigint;
  downgradeInfo: DowngradeInfo | undefined;
}

/** @internal */ export const StatusResponseSchema: MessageTable<typeof pb.StatusResponseSchema, StatusResponse> = {
  kind: "message",
  typeName: "etcdserverpb.StatusResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "version", "string"],
    [3, "dbSize", "int64"],
    [4, "leader", "uint64"],
    [5, "raftIndex", "uint64"],
    [6, "raftTerm", "uint64"],
    [7, "raftAppliedIndex", "uint64"],
    [8, "errors", "string", "repeated"],
    [9, "dbSizeInUse", "int64"],
    [10, "isLearner", "bool"],
    [11, "storageVersion", "string"],
    [12, "dbSizeQuota", "int64"],
    [13, "downgradeInfo", DowngradeInfoSchema],
  ],
};

export interface DowngradeInfo {
  enabled: boolean;
  targetVersion: string;
}

/** @internal */ export const DowngradeInfoSchema: MessageTable<typeof pb.DowngradeInfoSchema, DowngradeInfo> = {
  kind: "message",
  typeName: "etcdserverpb.DowngradeInfo",
  rows: () => [
    [1, "enabled", "bool"],
    [2, "targetVersion", "string"],
  ],
};

export interface AuthEnableRequest {
}

/** @internal */ export const AuthEnableRequestSchema: MessageTable<typeof pb.AuthEnableRequestSchema, AuthEnableRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthEnableRequest",
  rows: () => [],
};

export interface AuthDisableRequest {
}

/** @internal */ export const AuthDisableRequestSchema: MessageTable<typeof pb.AuthDisableRequestSchema, AuthDisableRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthDisableRequest",
  rows: () => [],
};

export interface AuthStatusRequest {
}

/** @internal */ export const AuthStatusRequestSchema: MessageTable<typeof pb.AuthStatusRequestSchema, AuthStatusRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthStatusRequest",
  rows: () => [],
};

export interface AuthenticateRequest {
  name: string;
  password: string;
}

/** @internal */ export const AuthenticateRequestSchema: MessageTable<typeof pb.AuthenticateRequestSchema, AuthenticateRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthenticateRequest",
  rows: () => [
    [1, "name", "string"],
    [2, "password", "string"],
  ],
};

export interface AuthUserAddRequest {
  name: string;
  password: string;
  options: UserAddOptions | undefined;
  hashedPassword: string;
}

/** @internal */ export const AuthUserAddRequestSchema: MessageTable<typeof pb.AuthUserAddRequestSchema, AuthUserAddRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserAddRequest",
  rows: () => [
    [1, "name", "string"],
    [2, "password", "string"],
    [3, "options", UserAddOptionsSchema],
    [4, "hashedPassword", "string"],
  ],
};

export interface AuthUserGetRequest {
  name: string;
}

/** @internal */ export const AuthUserGetRequestSchema: MessageTable<typeof pb.AuthUserGetRequestSchema, AuthUserGetRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserGetRequest",
  rows: () => [
    [1, "name", "string"],
  ],
};

export interface AuthUserDeleteRequest {
  name: string;
}

/** @internal */ export const AuthUserDeleteRequestSchema: MessageTable<typeof pb.AuthUserDeleteRequestSchema, AuthUserDeleteRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserDeleteRequest",
  rows: () => [
    [1, "name", "string"],
  ],
};

export interface AuthUserChangePasswordRequest {
  name: string;
  password: string;
  hashedPassword: string;
}

/** @internal */ export const AuthUserChangePasswordRequestSchema: MessageTable<typeof pb.AuthUserChangePasswordRequestSchema, AuthUserChangePasswordRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserChangePasswordRequest",
  rows: () => [
    [1, "name", "string"],
    [2, "password", "string"],
    [3, "hashedPassword", "string"],
  ],
};

export interface AuthUserGrantRoleRequest {
  user: string;
  role: string;
}

/** @internal */ export const AuthUserGrantRoleRequestSchema: MessageTable<typeof pb.AuthUserGrantRoleRequestSchema, AuthUserGrantRoleRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserGrantRoleRequest",
  rows: () => [
    [1, "user", "string"],
    [2, "role", "string"],
  ],
};

export interface AuthUserRevokeRoleRequest {
  name: string;
  role: string;
}

/** @internal */ export const AuthUserRevokeRoleRequestSchema: MessageTable<typeof pb.AuthUserRevokeRoleRequestSchema, AuthUserRevokeRoleRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserRevokeRoleRequest",
  rows: () => [
    [1, "name", "string"],
    [2, "role", "string"],
  ],
};

export interface AuthRoleAddRequest {
  name: string;
}

/** @internal */ export const AuthRoleAddRequestSchema: MessageTable<typeof pb.AuthRoleAddRequestSchema, AuthRoleAddRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleAddRequest",
  rows: () => [
    [1, "name", "string"],
  ],
};

export interface AuthRoleGetRequest {
  role: string;
}

/** @internal */ export const AuthRoleGetRequestSchema: MessageTable<typeof pb.AuthRoleGetRequestSchema, AuthRoleGetRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleGetRequest",
  rows: () => [
    [1, "role", "string"],
  ],
};

export interface AuthUserListRequest {
}

/** @internal */ export const AuthUserListRequestSchema: MessageTable<typeof pb.AuthUserListRequestSchema, AuthUserListRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserListRequest",
  rows: () => [],
};

export interface AuthRoleListRequest {
}

/** @internal */ export const AuthRoleListRequestSchema: MessageTable<typeof pb.AuthRoleListRequestSchema, AuthRoleListRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleListRequest",
  rows: () => [],
};

export interface AuthRoleDeleteRequest {
  role: string;
}

/** @internal */ export const AuthRoleDeleteRequestSchema: MessageTable<typeof pb.AuthRoleDeleteRequestSchema, AuthRoleDeleteRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleDeleteRequest",
  rows: () => [
    [1, "role", "string"],
  ],
};

export interface AuthRoleGrantPermissionRequest {
  name: string;
  perm: Permission | undefined;
}

/** @internal */ export const AuthRoleGrantPermissionRequestSchema: MessageTable<typeof pb.AuthRoleGrantPermissionRequestSchema, AuthRoleGrantPermissionRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleGrantPermissionRequest",
  rows: () => [
    [1, "name", "string"],
    [2, "perm", PermissionSchema],
  ],
};

export interface AuthRoleRevokePermissionRequest {
  role: string;
  key: Uint8Array;
  range_end: Uint8Array;
}

/** @internal */ export const AuthRoleRevokePermissionRequestSchema: MessageTable<typeof pb.AuthRoleRevokePermissionRequestSchema, AuthRoleRevokePermissionRequest> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleRevokePermissionRequest",
  rows: () => [
    [1, "role", "string"],
    [2, "key", "bytes"],
    [3, "range_end", "bytes"],
  ],
};

export interface AuthEnableResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthEnableResponseSchema: MessageTable<typeof pb.AuthEnableResponseSchema, AuthEnableResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthEnableResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AuthDisableResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthDisableResponseSchema: MessageTable<typeof pb.AuthDisableResponseSchema, AuthDisableResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthDisableResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AuthStatusResponse {
  header: ResponseHeader | undefined;
  enabled: boolean;
  authRevision: bigint;
}

/** @internal */ export const AuthStatusResponseSchema: MessageTable<typeof pb.AuthStatusResponseSchema, AuthStatusResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthStatusResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "enabled", "bool"],
    [3, "authRevision", "uint64"],
  ],
};

export interface AuthenticateResponse {
  header: ResponseHeader | undefined;
  token: string;
}

/** @internal */ export const AuthenticateResponseSchema: MessageTable<typeof pb.AuthenticateResponseSchema, AuthenticateResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthenticateResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "token", "string"],
  ],
};

export interface AuthUserAddResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthUserAddResponseSchema: MessageTable<typeof pb.AuthUserAddResponseSchema, AuthUserAddResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserAddResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AuthUserGetResponse {
  header: ResponseHeader | undefined;
  roles: string[];
}

/** @internal */ export const AuthUserGetResponseSchema: MessageTable<typeof pb.AuthUserGetResponseSchema, AuthUserGetResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserGetResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "roles", "string", "repeated"],
  ],
};

export interface AuthUserDeleteResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthUserDeleteResponseSchema: MessageTable<typeof pb.AuthUserDeleteResponseSchema, AuthUserDeleteResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserDeleteResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AuthUserChangePasswordResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthUserChangePasswordResponseSchema: MessageTable<typeof pb.AuthUserChangePasswordResponseSchema, AuthUserChangePasswordResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserChangePasswordResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AuthUserGrantRoleResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthUserGrantRoleResponseSchema: MessageTable<typeof pb.AuthUserGrantRoleResponseSchema, AuthUserGrantRoleResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserGrantRoleResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AuthUserRevokeRoleResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthUserRevokeRoleResponseSchema: MessageTable<typeof pb.AuthUserRevokeRoleResponseSchema, AuthUserRevokeRoleResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserRevokeRoleResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AuthRoleAddResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthRoleAddResponseSchema: MessageTable<typeof pb.AuthRoleAddResponseSchema, AuthRoleAddResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleAddResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AuthRoleGetResponse {
  header: ResponseHeader | undefined;
  perm: Permission[];
}

/** @internal */ export const AuthRoleGetResponseSchema: MessageTable<typeof pb.AuthRoleGetResponseSchema, AuthRoleGetResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleGetResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "perm", PermissionSchema, "repeated"],
  ],
};

export interface AuthRoleListResponse {
  header: ResponseHeader | undefined;
  roles: string[];
}

/** @internal */ export const AuthRoleListResponseSchema: MessageTable<typeof pb.AuthRoleListResponseSchema, AuthRoleListResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleListResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "roles", "string", "repeated"],
  ],
};

export interface AuthUserListResponse {
  header: ResponseHeader | undefined;
  users: string[];
}

/** @internal */ export const AuthUserListResponseSchema: MessageTable<typeof pb.AuthUserListResponseSchema, AuthUserListResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthUserListResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "users", "string", "repeated"],
  ],
};

export interface AuthRoleDeleteResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthRoleDeleteResponseSchema: MessageTable<typeof pb.AuthRoleDeleteResponseSchema, AuthRoleDeleteResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleDeleteResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AuthRoleGrantPermissionResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthRoleGrantPermissionResponseSchema: MessageTable<typeof pb.AuthRoleGrantPermissionResponseSchema, AuthRoleGrantPermissionResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleGrantPermissionResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface AuthRoleRevokePermissionResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const AuthRoleRevokePermissionResponseSchema: MessageTable<typeof pb.AuthRoleRevokePermissionResponseSchema, AuthRoleRevokePermissionResponse> = {
  kind: "message",
  typeName: "etcdserverpb.AuthRoleRevokePermissionResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface RangeStreamResponse {
  range_response: RangeResponse | undefined;
}

/** @internal */ export const RangeStreamResponseSchema: MessageTable<typeof pb.RangeStreamResponseSchema, RangeStreamResponse> = {
  kind: "message",
  typeName: "etcdserverpb.RangeStreamResponse",
  rows: () => [
    [1, "range_response", RangeResponseSchema],
  ],
};

/** Kind, request and response of each method. */
export interface KV {
  range: ["unary", RangeRequest, RangeResponse];
  rangeStream: ["server_streaming", RangeRequest, RangeStreamResponse];
  put: ["unary", PutRequest, PutResponse];
  deleteRange: ["unary", DeleteRangeRequest, DeleteRangeResponse];
  txn: ["unary", TxnRequest, TxnResponse];
  compact: ["unary", CompactionRequest, CompactionResponse];
}

export const KV: ServiceTable<KV> = {
  typeName: "etcdserverpb.KV",
  rows: () => [
    ["Range", RangeRequestSchema, RangeResponseSchema, "unary"],
    ["RangeStream", RangeRequestSchema, RangeStreamResponseSchema, "server_streaming"],
    ["Put", PutRequestSchema, PutResponseSchema, "unary"],
    ["DeleteRange", DeleteRangeRequestSchema, DeleteRangeResponseSchema, "unary"],
    ["Txn", TxnRequestSchema, TxnResponseSchema, "unary"],
    ["Compact", CompactionRequestSchema, CompactionResponseSchema, "unary"],
  ],
};

/** Kind, request and response of each method. */
export interface Watch {
  watch: ["bidi_streaming", WatchRequest, WatchResponse];
}

export const Watch: ServiceTable<Watch> = {
  typeName: "etcdserverpb.Watch",
  rows: () => [
    ["Watch", WatchRequestSchema, WatchResponseSchema, "bidi_streaming"],
  ],
};

/** Kind, request and response of each method. */
export interface Lease {
  leaseGrant: ["unary", LeaseGrantRequest, LeaseGrantResponse];
  leaseRevoke: ["unary", LeaseRevokeRequest, LeaseRevokeResponse];
  leaseKeepAlive: ["bidi_streaming", LeaseKeepAliveRequest, LeaseKeepAliveResponse];
  leaseTimeToLive: ["unary", LeaseTimeToLiveRequest, LeaseTimeToLiveResponse];
  leaseLeases: ["unary", LeaseLeasesRequest, LeaseLeasesResponse];
}

export const Lease: ServiceTable<Lease> = {
  typeName: "etcdserverpb.Lease",
  rows: () => [
    ["LeaseGrant", LeaseGrantRequestSchema, LeaseGrantResponseSchema, "unary"],
    ["LeaseRevoke", LeaseRevokeRequestSchema, LeaseRevokeResponseSchema, "unary"],
    ["LeaseKeepAlive", LeaseKeepAliveRequestSchema, LeaseKeepAliveResponseSchema, "bidi_streaming"],
    ["LeaseTimeToLive", LeaseTimeToLiveRequestSchema, LeaseTimeToLiveResponseSchema, "unary"],
    ["LeaseLeases", LeaseLeasesRequestSchema, LeaseLeasesResponseSchema, "unary"],
  ],
};

/** Kind, request and response of each method. */
export interface Cluster {
  memberAdd: ["unary", MemberAddRequest, MemberAddResponse];
  memberRemove: ["unary", MemberRemoveRequest, MemberRemoveResponse];
  memberUpdate: ["unary", MemberUpdateRequest, MemberUpdateResponse];
  memberList: ["unary", MemberListRequest, MemberListResponse];
  memberPromote: ["unary", MemberPromoteRequest, MemberPromoteResponse];
}

export const Cluster: ServiceTable<Cluster> = {
  typeName: "etcdserverpb.Cluster",
  rows: () => [
    ["MemberAdd", MemberAddRequestSchema, MemberAddResponseSchema, "unary"],
    ["MemberRemove", MemberRemoveRequestSchema, MemberRemoveResponseSchema, "unary"],
    ["MemberUpdate", MemberUpdateRequestSchema, MemberUpdateResponseSchema, "unary"],
    ["MemberList", MemberListRequestSchema, MemberListResponseSchema, "unary"],
    ["MemberPromote", MemberPromoteRequestSchema, MemberPromoteResponseSchema, "unary"],
  ],
};

/** Kind, request and response of each method. */
export interface Maintenance {
  alarm: ["unary", AlarmRequest, AlarmResponse];
  status: ["unary", StatusRequest, StatusResponse];
  defragment: ["unary", DefragmentRequest, DefragmentResponse];
  hash: ["unary", HashRequest, HashResponse];
  hashKV: ["unary", HashKVRequest, HashKVResponse];
  snapshot: ["server_streaming", SnapshotRequest, SnapshotResponse];
  moveLeader: ["unary", MoveLeaderRequest, MoveLeaderResponse];
  downgrade: ["unary", DowngradeRequest, DowngradeResponse];
}

export const Maintenance: ServiceTable<Maintenance> = {
  typeName: "etcdserverpb.Maintenance",
  rows: () => [
    ["Alarm", AlarmRequestSchema, AlarmResponseSchema, "unary"],
    ["Status", StatusRequestSchema, StatusResponseSchema, "unary"],
    ["Defragment", DefragmentRequestSchema, DefragmentResponseSchema, "unary"],
    ["Hash", HashRequestSchema, HashResponseSchema, "unary"],
    ["HashKV", HashKVRequestSchema, HashKVResponseSchema, "unary"],
    ["Snapshot", SnapshotRequestSchema, SnapshotResponseSchema, "server_streaming"],
    ["MoveLeader", MoveLeaderRequestSchema, MoveLeaderResponseSchema, "unary"],
    ["Downgrade", DowngradeRequestSchema, DowngradeResponseSchema, "unary"],
  ],
};

/** Kind, request and response of each method. */
export interface Auth {
  authEnable: ["unary", AuthEnableRequest, AuthEnableResponse];
  authDisable: ["unary", AuthDisableRequest, AuthDisableResponse];
  authStatus: ["unary", AuthStatusRequest, AuthStatusResponse];
  authenticate: ["unary", AuthenticateRequest, AuthenticateResponse];
  userAdd: ["unary", AuthUserAddRequest, AuthUserAddResponse];
  userGet: ["unary", AuthUserGetRequest, AuthUserGetResponse];
  userList: ["unary", AuthUserListRequest, AuthUserListResponse];
  userDelete: ["unary", AuthUserDeleteRequest, AuthUserDeleteResponse];
  userChangePassword: ["unary", AuthUserChangePasswordRequest, AuthUserChangePasswordResponse];
  userGrantRole: ["unary", AuthUserGrantRoleRequest, AuthUserGrantRoleResponse];
  userRevokeRole: ["unary", AuthUserRevokeRoleRequest, AuthUserRevokeRoleResponse];
  roleAdd: ["unary", AuthRoleAddRequest, AuthRoleAddResponse];
  roleGet: ["unary", AuthRoleGetRequest, AuthRoleGetResponse];
  roleList: ["unary", AuthRoleListRequest, AuthRoleListResponse];
  roleDelete: ["unary", AuthRoleDeleteRequest, AuthRoleDeleteResponse];
  roleGrantPermission: ["unary", AuthRoleGrantPermissionRequest, AuthRoleGrantPermissionResponse];
  roleRevokePermission: ["unary", AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse];
}

export const Auth: ServiceTable<Auth> = {
  typeName: "etcdserverpb.Auth",
  rows: () => [
    ["AuthEnable", AuthEnableRequestSchema, AuthEnableResponseSchema, "unary"],
    ["AuthDisable", AuthDisableRequestSchema, AuthDisableResponseSchema, "unary"],
    ["AuthStatus", AuthStatusRequestSchema, AuthStatusResponseSchema, "unary"],
    ["Authenticate", AuthenticateRequestSchema, AuthenticateResponseSchema, "unary"],
    ["UserAdd", AuthUserAddRequestSchema, AuthUserAddResponseSchema, "unary"],
    ["UserGet", AuthUserGetRequestSchema, AuthUserGetResponseSchema, "unary"],
    ["UserList", AuthUserListRequestSchema, AuthUserListResponseSchema, "unary"],
    ["UserDelete", AuthUserDeleteRequestSchema, AuthUserDeleteResponseSchema, "unary"],
    ["UserChangePassword", AuthUserChangePasswordRequestSchema, AuthUserChangePasswordResponseSchema, "unary"],
    ["UserGrantRole", AuthUserGrantRoleRequestSchema, AuthUserGrantRoleResponseSchema, "unary"],
    ["UserRevokeRole", AuthUserRevokeRoleRequestSchema, AuthUserRevokeRoleResponseSchema, "unary"],
    ["RoleAdd", AuthRoleAddRequestSchema, AuthRoleAddResponseSchema, "unary"],
    ["RoleGet", AuthRoleGetRequestSchema, AuthRoleGetResponseSchema, "unary"],
    ["RoleList", AuthRoleListRequestSchema, AuthRoleListResponseSchema, "unary"],
    ["RoleDelete", AuthRoleDeleteRequestSchema, AuthRoleDeleteResponseSchema, "unary"],
    ["RoleGrantPermission", AuthRoleGrantPermissionRequestSchema, AuthRoleGrantPermissionResponseSchema, "unary"],
    ["RoleRevokePermission", AuthRoleRevokePermissionRequestSchema, AuthRoleRevokePermissionResponseSchema, "unary"],
  ],
};
