/**
 * Replaces `@bufbuild/protobuf` for Connect's transport in the browser build. The client encodes messages with its
 * own tables, so the transport passes bytes through. The real runtime would add more than 20 kB gzipped.
 */
const unchanged = (_schema: unknown, message: Uint8Array): Uint8Array => message;

function unsupported(): never {
  throw new Error("the browser client uses only the binary format");
}

/** Descriptors are needed only for error details and GET requests, neither of which etcd uses. */
const noDescriptor = (): undefined => undefined;

export {
  noDescriptor as EmptySchema,
  noDescriptor as fileDesc,
  noDescriptor as file_google_protobuf_any,
  noDescriptor as MethodOptions_IdempotencyLevel,
  noDescriptor as messageDesc,
  unchanged as create,
  unchanged as fromBinary,
  unchanged as toBinary,
  unsupported as anyPack,
  unsupported as fromJson,
  unsupported as fromJsonString,
  unsupported as toJson,
  unsupported as toJsonString,
};
