/** The calls that a new member makes to a discovery service, which is another etcd cluster. */
import type { KeyValue } from "../../codec/gen/plain.ts";
import { prefixEnd } from "../../lib/bytes.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import type { Client } from "../client.ts";
import { put, range } from "../methods/kv.ts";
import { watch } from "../methods/watch.ts";
import type { RegisteredMember } from "./registry.ts";

export interface DiscoveryService {
  get(key: string): Promise<string | undefined>;
  list(prefix: string): Promise<{ readonly members: RegisteredMember[]; readonly revision: bigint }>;
  put(key: string, value: string): Promise<void>;
  /**
   * Yields the changes under `prefix`, starting at `revision`. Ends or throws when the connection is lost.
   */
  changes(prefix: string, revision: bigint): AsyncIterable<RegisteredMember>;
}

const decoder = new TextDecoder();

const memberOf = ({ key, value, create_revision }: KeyValue): RegisteredMember => ({
  key: decoder.decode(key).trim(),
  urls: decoder.decode(value).trim(),
  createRevision: create_revision,
});

/**
 * Implements `DiscoveryService` over `client`. `timeoutMs` applies to each unary call, but not to `changes`.
 */
export function discoveryService(client: Client, timeoutMs: number): DiscoveryService {
  return {
    get: async (key) => {
      const { kvs } = await client.unary(range, { key: encodeUtf8(key) }, { timeoutMs });
      return kvs[0] && decoder.decode(kvs[0].value);
    },
    list: async (prefix) => {
      const key = encodeUtf8(prefix);
      const request = { key, range_end: prefixEnd(key) };
      const { kvs, header } = await client.unary(range, request, { timeoutMs });
      return { members: kvs.map(memberOf), revision: header?.revision ?? 0n };
    },
    put: async (key, value) => {
      await client.unary(put, { key: encodeUtf8(key), value: encodeUtf8(value) }, { timeoutMs });
    },
    changes: (prefix, revision) => changes(client, prefix, revision),
  };
}

async function* changes(client: Client, prefix: string, revision: bigint): AsyncGenerator<RegisteredMember> {
  const stream = await client.duplex(watch);
  const key = encodeUtf8(prefix);
  stream.send({ create_request: { key, range_end: prefixEnd(key), start_revision: revision } });
  for await (const response of stream) {
    if (response.canceled) throw new Error(response.cancel_reason || "the watch was canceled");
    // A delete event has no value, so the registry rejects it.
    for (const { kv } of response.events) if (kv) yield memberOf(kv);
  }
}
