import type { Metadata } from "../transport/grpc.ts";

const prefix = "grpc-metadata-";

/**
 * Converts HTTP headers to gRPC metadata as grpc-gateway does: `Authorization` is kept, and `Grpc-Metadata-X`
 * becomes `x`.
 */
export function metadataOf(headers: Headers): Metadata {
  const entries = new Map<string, string>();
  for (const [name, value] of headers) {
    if (name === "authorization") entries.set(name, value);
    else if (name.startsWith(prefix)) entries.set(name.slice(prefix.length), value);
  }
  return { get: (name) => entries.get(name), entries: () => entries };
}
