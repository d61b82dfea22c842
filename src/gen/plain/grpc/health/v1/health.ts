// Written by scripts/message-tables.ts from grpc/health/v1/health.proto: `npm run gen`.


export interface HealthCheckRequest {
  service: string;
}

export interface HealthCheckResponse {
  status: number;
}

export interface HealthListRequest {
}

export interface HealthListResponse {
}

/** Kind, request and response of each method. */
export interface Health {
  check: ["unary", HealthCheckRequest, HealthCheckResponse];
  list: ["unary", HealthListRequest, HealthListResponse];
  watch: ["server_streaming", HealthCheckRequest, HealthCheckResponse];
}
