// Written by scripts/api-types.ts: `npm run gen`.

import type { UnknownEnum } from "@bufbuild/protobuf";

export const KV = {
  typeName: "etcdserverpb.KV",
  methods: {
    Range: ["unary", "RangeRequest", "RangeResponse"],
    RangeStream: ["server_streaming", "RangeRequest", "RangeStreamResponse"],
    Put: ["unary", "PutRequest", "PutResponse"],
    DeleteRange: ["unary", "DeleteRangeRequest", "DeleteRangeResponse"],
    Txn: ["unary", "TxnRequest", "TxnResponse"],
    Compact: ["unary", "CompactionRequest", "CompactionResponse"],
  },
} as const;

export const Watch = {
  typeName: "etcdserverpb.Watch",
  methods: {
    Watch: ["bidi_streaming", "WatchRequest", "WatchResponse"],
  },
} as const;

export const Lease = {
  typeName: "etcdserverpb.Lease",
  methods: {
    LeaseGrant: ["unary", "LeaseGrantRequest", "LeaseGrantResponse"],
    LeaseRevoke: ["unary", "LeaseRevokeRequest", "LeaseRevokeResponse"],
    LeaseKeepAlive: ["bidi_streaming", "LeaseKeepAliveRequest", "LeaseKeepAliveResponse"],
    LeaseTimeToLive: ["unary", "LeaseTimeToLiveRequest", "LeaseTimeToLiveResponse"],
    LeaseLeases: ["unary", "LeaseLeasesRequest", "LeaseLeasesResponse"],
  },
} as const;

export const Cluster = {
  typeName: "etcdserverpb.Cluster",
  methods: {
    MemberAdd: ["unary", "MemberAddRequest", "MemberAddResponse"],
    MemberRemove: ["unary", "MemberRemoveRequest", "MemberRemoveResponse"],
    MemberUpdate: ["unary", "MemberUpdateRequest", "MemberUpdateResponse"],
    MemberList: ["unary", "MemberListRequest", "MemberListResponse"],
    MemberPromote: ["unary", "MemberPromoteRequest", "MemberPromoteResponse"],
  },
} as const;

export const Maintenance = {
  typeName: "etcdserverpb.Maintenance",
  methods: {
    Alarm: ["unary", "AlarmRequest", "AlarmResponse"],
    Status: ["unary", "StatusRequest", "StatusResponse"],
    Defragment: ["unary", "DefragmentRequest", "DefragmentResponse"],
    Hash: ["unary", "HashRequest", "HashResponse"],
    HashKV: ["unary", "HashKVRequest", "HashKVResponse"],
    Snapshot: ["server_streaming", "SnapshotRequest", "SnapshotResponse"],
    MoveLeader: ["unary", "MoveLeaderRequest", "MoveLeaderResponse"],
    Downgrade: ["unary", "DowngradeRequest", "DowngradeResponse"],
  },
} as const;

export const Auth = {
  typeName: "etcdserverpb.Auth",
  methods: {
    AuthEnable: ["unary", "AuthEnableRequest", "AuthEnableResponse"],
    AuthDisable: ["unary", "AuthDisableRequest", "AuthDisableResponse"],
    AuthStatus: ["unary", "AuthStatusRequest", "AuthStatusResponse"],
    Authenticate: ["unary", "AuthenticateRequest", "AuthenticateResponse"],
    UserAdd: ["unary", "AuthUserAddRequest", "AuthUserAddResponse"],
    UserGet: ["unary", "AuthUserGetRequest", "AuthUserGetResponse"],
    UserList: ["unary", "AuthUserListRequest", "AuthUserListResponse"],
    UserDelete: ["unary", "AuthUserDeleteRequest", "AuthUserDeleteResponse"],
    UserChangePassword: ["unary", "AuthUserChangePasswordRequest", "AuthUserChangePasswordResponse"],
    UserGrantRole: ["unary", "AuthUserGrantRoleRequest", "AuthUserGrantRoleResponse"],
    UserRevokeRole: ["unary", "AuthUserRevokeRoleRequest", "AuthUserRevokeRoleResponse"],
    RoleAdd: ["unary", "AuthRoleAddRequest", "AuthRoleAddResponse"],
    RoleGet: ["unary", "AuthRoleGetRequest", "AuthRoleGetResponse"],
    RoleList: ["unary", "AuthRoleListRequest", "AuthRoleListResponse"],
    RoleDelete: ["unary", "AuthRoleDeleteRequest", "AuthRoleDeleteResponse"],
    RoleGrantPermission: ["unary", "AuthRoleGrantPermissionRequest", "AuthRoleGrantPermissionResponse"],
    RoleRevokePermission: ["unary", "AuthRoleRevokePermissionRequest", "AuthRoleRevokePermissionResponse"],
  },
} as const;

export const Admin = {
  typeName: "etclitepb.Admin",
  methods: {
    ClusterState: ["unary", "ClusterStateRequest", "ClusterStateResponse"],
    CheckCluster: ["unary", "CheckClusterRequest", "ClusterStateResponse"],
    RenewConnections: ["unary", "RenewConnectionsRequest", "RenewConnectionsResponse"],
    BackupState: ["unary", "BackupStateRequest", "BackupStateResponse"],
    ListRecoveryPoints: ["unary", "ListRecoveryPointsRequest", "ListRecoveryPointsResponse"],
    DefragmentMember: ["unary", "DefragmentMemberRequest", "DefragmentMemberResponse"],
    TransferLeadership: ["unary", "TransferLeadershipRequest", "TransferLeadershipResponse"],
    WitnessStatus: ["unary", "WitnessStatusRequest", "WitnessStatusResponse"],
    RemoveWitness: ["unary", "RemoveWitnessRequest", "RemoveWitnessResponse"],
    TrustStatus: ["unary", "TrustStatusRequest", "TrustStatusResponse"],
    AddCertificate: ["unary", "AddCertificateRequest", "AddCertificateResponse"],
    RevokeCertificate: ["unary", "RevokeCertificateRequest", "RevokeCertificateResponse"],
    RetireSecrets: ["unary", "RetireSecretsRequest", "RetireSecretsResponse"],
  },
} as const;

export const Explore = {
  typeName: "etclitepb.Explore",
  methods: {
    ListLevel: ["unary", "ListLevelRequest", "ListLevelResponse"],
    ListSizes: ["unary", "ListSizesRequest", "ListSizesResponse"],
    RevisionAt: ["unary", "RevisionAtRequest", "RevisionAtResponse"],
    TimesOf: ["unary", "TimesOfRequest", "TimesOfResponse"],
    AuditLines: ["unary", "AuditLinesRequest", "AuditLinesResponse"],
    FindKeys: ["unary", "FindKeysRequest", "FindKeysResponse"],
  },
} as const;

export const Health = {
  typeName: "grpc.health.v1.Health",
  methods: {
    Check: ["unary", "HealthCheckRequest", "HealthCheckResponse"],
    List: ["unary", "HealthListRequest", "HealthListResponse"],
    Watch: ["server_streaming", "HealthCheckRequest", "HealthCheckResponse"],
  },
} as const;

export const ServerReflection = {
  typeName: "grpc.reflection.v1.ServerReflection",
  methods: {
    ServerReflectionInfo: ["bidi_streaming", "ServerReflectionRequest", "ServerReflectionResponse"],
  },
} as const;

export const Election = {
  typeName: "v3electionpb.Election",
  methods: {
    Campaign: ["unary", "CampaignRequest", "CampaignResponse"],
    Proclaim: ["unary", "ProclaimRequest", "ProclaimResponse"],
    Leader: ["unary", "LeaderRequest", "LeaderResponse"],
    Observe: ["server_streaming", "LeaderRequest", "LeaderResponse"],
    Resign: ["unary", "ResignRequest", "ResignResponse"],
  },
} as const;

export const Lock = {
  typeName: "v3lockpb.Lock",
  methods: {
    Lock: ["unary", "LockRequest", "LockResponse"],
    Unlock: ["unary", "UnlockRequest", "UnlockResponse"],
  },
} as const;

export const Permission_Type = { READ: 0, WRITE: 1, READWRITE: 2 } as const;
export type Permission_Type = (typeof Permission_Type)[keyof typeof Permission_Type] | UnknownEnum;

export const RangeRequest_SortOrder = { NONE: 0, ASCEND: 1, DESCEND: 2 } as const;
export type RangeRequest_SortOrder = (typeof RangeRequest_SortOrder)[keyof typeof RangeRequest_SortOrder] | UnknownEnum;

export const RangeRequest_SortTarget = { KEY: 0, VERSION: 1, CREATE: 2, MOD: 3, VALUE: 4 } as const;
export type RangeRequest_SortTarget = (typeof RangeRequest_SortTarget)[keyof typeof RangeRequest_SortTarget] | UnknownEnum;

export const Compare_CompareResult = { EQUAL: 0, GREATER: 1, LESS: 2, NOT_EQUAL: 3 } as const;
export type Compare_CompareResult = (typeof Compare_CompareResult)[keyof typeof Compare_CompareResult] | UnknownEnum;

export const Compare_CompareTarget = { VERSION: 0, CREATE: 1, MOD: 2, VALUE: 3, LEASE: 4 } as const;
export type Compare_CompareTarget = (typeof Compare_CompareTarget)[keyof typeof Compare_CompareTarget] | UnknownEnum;

export const WatchCreateRequest_FilterType = { NOPUT: 0, NODELETE: 1 } as const;
export type WatchCreateRequest_FilterType = (typeof WatchCreateRequest_FilterType)[keyof typeof WatchCreateRequest_FilterType] | UnknownEnum;

export const AlarmRequest_AlarmAction = { GET: 0, ACTIVATE: 1, DEACTIVATE: 2 } as const;
export type AlarmRequest_AlarmAction = (typeof AlarmRequest_AlarmAction)[keyof typeof AlarmRequest_AlarmAction] | UnknownEnum;

export const DowngradeRequest_DowngradeAction = { VALIDATE: 0, ENABLE: 1, CANCEL: 2 } as const;
export type DowngradeRequest_DowngradeAction = (typeof DowngradeRequest_DowngradeAction)[keyof typeof DowngradeRequest_DowngradeAction] | UnknownEnum;

export const AlarmType = { NONE: 0, NOSPACE: 1, CORRUPT: 2 } as const;
export type AlarmType = (typeof AlarmType)[keyof typeof AlarmType] | UnknownEnum;

export const HealthCheckResponse_ServingStatus = { UNKNOWN: 0, SERVING: 1, NOT_SERVING: 2, SERVICE_UNKNOWN: 3 } as const;
export type HealthCheckResponse_ServingStatus = (typeof HealthCheckResponse_ServingStatus)[keyof typeof HealthCheckResponse_ServingStatus] | UnknownEnum;

export const Event_EventType = { PUT: 0, DELETE: 1 } as const;
export type Event_EventType = (typeof Event_EventType)[keyof typeof Event_EventType] | UnknownEnum;
