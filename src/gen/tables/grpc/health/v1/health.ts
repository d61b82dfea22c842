// Written by scripts/message-tables.ts from grpc/health/v1/health.proto: `npm run gen`.

import type { EnumTable, MessageTable, ServiceTable } from "../../../../../codec/message-table.ts";
import type * as pb from "../../../../grpc/health/v1/health_pb.ts";

/** @internal */ export const HealthCheckResponse_ServingStatus: typeof pb.HealthCheckResponse_ServingStatus = { UNKNOWN: 0, SERVING: 1, NOT_SERVING: 2, SERVICE_UNKNOWN: 3 };
/** @internal */ export type HealthCheckResponse_ServingStatus = pb.HealthCheckResponse_ServingStatus;
export const HealthCheckResponse_ServingStatusSchema: EnumTable = { kind: "enum", numbers: { UNKNOWN: 0, SERVING: 1, NOT_SERVING: 2, SERVICE_UNKNOWN: 3 } };

export interface HealthCheckRequest {
  service: string;
}

/** @internal */ export const HealthCheckRequestSchema: MessageTable<typeof pb.HealthCheckRequestSchema, HealthCheckRequest> = {
  kind: "message",
  typeName: "grpc.health.v1.HealthCheckRequest",
  rows: () => [
    [1, "service", "string"],
  ],
};

export interface HealthCheckResponse {
  status: number;
}

/** @internal */ export const HealthCheckResponseSchema: MessageTable<typeof pb.HealthCheckResponseSchema, HealthCheckResponse> = {
  kind: "message",
  typeName: "grpc.health.v1.HealthCheckResponse",
  rows: () => [
    [1, "status", HealthCheckResponse_ServingStatusSchema],
  ],
};

export interface HealthListRequest {
}

/** @internal */ export const HealthListRequestSchema: MessageTable<typeof pb.HealthListRequestSchema, HealthListRequest> = {
  kind: "message",
  typeName: "grpc.health.v1.HealthListRequest",
  rows: () => [],
};

export interface HealthListResponse {
}

/** @internal */ export const HealthListResponseSchema: MessageTable<typeof pb.HealthListResponseSchema, HealthListResponse> = {
  kind: "message",
  typeName: "grpc.health.v1.HealthListResponse",
  rows: () => [
    [1, "statuses", HealthCheckResponseSchema, "map"],
  ],
};

/** Kind, request and response of each method. */
export interface Health {
  check: ["unary", HealthCheckRequest, HealthCheckResponse];
  list: ["unary", HealthListRequest, HealthListResponse];
  watch: ["server_streaming", HealthCheckRequest, HealthCheckResponse];
}

export const Health: ServiceTable<Health> = {
  typeName: "grpc.health.v1.Health",
  rows: () => [
    ["Check", HealthCheckRequestSchema, HealthCheckResponseSchema, "unary"],
    ["List", HealthListRequestSchema, HealthListResponseSchema, "unary"],
    ["Watch", HealthCheckRequestSchema, HealthCheckResponseSchema, "server_streaming"],
  ],
};
