// Written by scripts/message-tables.ts from grpc/reflection/v1/reflection.proto: `npm run gen`.

import type { MessageTable, ServiceTable } from "../../../../../codec/message-table.ts";
import type * as pb from "../../../../grpc/reflection/v1/reflection_pb.ts";

export interface ServerReflectionRequest {
  host: string;
  file_by_filename: string | undefined;
  file_containing_symbol: string | undefined;
  file_containing_extension: ExtensionRequest | undefined;
  all_extension_numbers_of_type: string | undefined;
  list_services: string | undefined;
}

/** @internal */ export const ServerReflectionRequestSchema: MessageTable<typeof pb.ServerReflectionRequestSchema, ServerReflectionRequest> = {
  kind: "message",
  typeName: "grpc.reflection.v1.ServerReflectionRequest",
  rows: () => [
    [1, "host", "string"],
    [3, "file_by_filename", "string", "message_request"],
    [4, "file_containing_symbol", "string", "message_request"],
    [5, "file_containing_extension", ExtensionRequestSchema, "message_request"],
    [6, "all_extension_numbers_of_type", "string", "message_request"],
    [7, "list_services", "string", "message_request"],
  ],
};

export interface ExtensionRequest {
  containing_type: string;
  extension_number: number;
}

/** @internal */ export const ExtensionRequestSchema: MessageTable<typeof pb.ExtensionRequestSchema, ExtensionRequest> = {
  kind: "message",
  typeName: "grpc.reflection.v1.ExtensionRequest",
  rows: () => [
    [1, "containing_type", "string"],
    [2, "extension_number", "uint32"],
  ],
};

export interface ServerReflectionResponse {
  valid_host: string;
  original_request: ServerReflectionRequest | undefined;
  file_descriptor_response: FileDescriptorResponse | undefined;
  all_extension_numbers_response: ExtensionNumberResponse | undefined;
  list_services_response: ListServiceResponse | undefined;
  error_response: ErrorResponse | undefined;
}

/** @internal */ export const ServerReflectionResponseSchema: MessageTable<typeof pb.ServerReflectionResponseSchema, ServerReflectionResponse> = {
  kind: "message",
  typeName: "grpc.reflection.v1.ServerReflectionResponse",
  rows: () => [
    [1, "valid_host", "string"],
    [2, "original_request", ServerReflectionRequestSchema],
    [4, "file_descriptor_response", FileDescriptorResponseSchema, "message_response"],
    [5, "all_extension_numbers_response", ExtensionNumberResponseSchema, "message_response"],
    [6, "list_services_response", ListServiceResponseSchema, "message_response"],
    [7, "error_response", ErrorResponseSchema, "message_response"],
  ],
};

export interface FileDescriptorResponse {
  file_descriptor_proto: Uint8Array[];
}

/** @internal */ export const FileDescriptorResponseSchema: MessageTable<typeof pb.FileDescriptorResponseSchema, FileDescriptorResponse> = {
  kind: "message",
  typeName: "grpc.reflection.v1.FileDescriptorResponse",
  rows: () => [
    [1, "file_descriptor_proto", "bytes", "repeated"],
  ],
};

export interface ExtensionNumberResponse {
  base_type_name: string;
  extension_number: number[];
}

/** @internal */ export const ExtensionNumberResponseSchema: MessageTable<typeof pb.ExtensionNumberResponseSchema, ExtensionNumberResponse> = {
  kind: "message",
  typeName: "grpc.reflection.v1.ExtensionNumberResponse",
  rows: () => [
    [1, "base_type_name", "string"],
    [2, "extension_number", "uint32", "repeated"],
  ],
};

export interface ListServiceResponse {
  service: ServiceResponse[];
}

/** @internal */ export const ListServiceResponseSchema: MessageTable<typeof pb.ListServiceResponseSchema, ListServiceResponse> = {
  kind: "message",
  typeName: "grpc.reflection.v1.ListServiceResponse",
  rows: () => [
    [1, "service", ServiceResponseSchema, "repeated"],
  ],
};

export interface ServiceResponse {
  name: string;
}

/** @internal */ export const ServiceResponseSchema: MessageTable<typeof pb.ServiceResponseSchema, ServiceResponse> = {
  kind: "message",
  typeName: "grpc.reflection.v1.ServiceResponse",
  rows: () => [
    [1, "name", "string"],
  ],
};

export interface ErrorResponse {
  error_code: number;
  error_message: string;
}

/** @internal */ export const ErrorResponseSchema: MessageTable<typeof pb.ErrorResponseSchema, ErrorResponse> = {
  kind: "message",
  typeName: "grpc.reflection.v1.ErrorResponse",
  rows: () => [
    [1, "error_code", "uint32"],
    [2, "error_message", "string"],
  ],
};

/** Kind, request and response of each method. */
export interface ServerReflection {
  serverReflectionInfo: ["bidi_streaming", ServerReflectionRequest, ServerReflectionResponse];
}

export const ServerReflection: ServiceTable<ServerReflection> = {
  typeName: "grpc.reflection.v1.ServerReflection",
  rows: () => [
    ["ServerReflectionInfo", ServerReflectionRequestSchema, ServerReflectionResponseSchema, "bidi_streaming"],
  ],
};
