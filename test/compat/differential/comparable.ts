/** Converts responses to text that must be equal for both servers. */
import { type DescMessage, fromBinary, toBinary } from "@bufbuild/protobuf";
import * as rpc from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import * as election from "../../../src/codec/gen/v3electionpb/v3election_pb.ts";
import * as lock from "../../../src/codec/gen/v3lockpb/v3lock_pb.ts";
import type { Outcome } from "./compared-servers.ts";
import { textOf } from "./requests.ts";

const byBytes = (a: Uint8Array, b: Uint8Array) => Buffer.compare(a, b);

/**
 * Normalizes fields that may differ: times, sizes, log indexes and the order of items that etcd keeps in
 * maps.
 */
const normalizers: Readonly<Record<string, (bytes: Uint8Array) => unknown>> = {
  "/etcdserverpb.Lease/LeaseTimeToLive": (bytes) => {
    const response = fromBinary(rpc.LeaseTimeToLiveResponseSchema, bytes);
    response.keys.sort(byBytes);
    return response;
  },
  "/etcdserverpb.Lease/LeaseLeases": (bytes) => {
    const response = fromBinary(rpc.LeaseLeasesResponseSchema, bytes);
    response.leases.sort((a, b) => (a.ID < b.ID ? -1 : 1));
    return response;
  },
  "/etcdserverpb.Maintenance/Status": (bytes) => {
    const response = fromBinary(rpc.StatusResponseSchema, bytes);
    // The number of spaces in these messages depends on a hash of the etcd binary.
    const messages = response.errors.map((error) => error.replaceAll(/ +/g, " ")).sort();
    return {
      ...response,
      errors: messages,
      dbSize: 0n,
      dbSizeInUse: 0n,
      raftIndex: 0n,
      raftAppliedIndex: 0n,
    };
  },
  "/etcdserverpb.Maintenance/Alarm": (bytes) => {
    const response = fromBinary(rpc.AlarmResponseSchema, bytes);
    response.alarms.sort((a, b) => a.alarm - b.alarm || (a.memberID < b.memberID ? -1 : 1));
    return response;
  },
  "/etcdserverpb.Auth/Authenticate": (bytes) => {
    const response = fromBinary(rpc.AuthenticateResponseSchema, bytes);
    return { ...response, token: response.token === "" ? "" : "a token" };
  },
};

const responseSchemas: Readonly<Record<string, DescMessage>> = {
  "/etcdserverpb.KV/Range": rpc.RangeResponseSchema,
  "/etcdserverpb.KV/RangeStream": rpc.RangeStreamResponseSchema,
  "/etcdserverpb.KV/Put": rpc.PutResponseSchema,
  "/etcdserverpb.KV/DeleteRange": rpc.DeleteRangeResponseSchema,
  "/etcdserverpb.KV/Txn": rpc.TxnResponseSchema,
  "/etcdserverpb.KV/Compact": rpc.CompactionResponseSchema,
  "/etcdserverpb.Maintenance/HashKV": rpc.HashKVResponseSchema,
  "/etcdserverpb.Maintenance/Downgrade": rpc.DowngradeResponseSchema,
  "/etcdserverpb.Cluster/MemberList": rpc.MemberListResponseSchema,
  "/etcdserverpb.Lease/LeaseGrant": rpc.LeaseGrantResponseSchema,
  "/etcdserverpb.Lease/LeaseRevoke": rpc.LeaseRevokeResponseSchema,
  "/etcdserverpb.Lease/LeaseKeepAlive": rpc.LeaseKeepAliveResponseSchema,
  "/v3electionpb.Election/Leader": election.LeaderResponseSchema,
  "/v3electionpb.Election/Campaign": election.CampaignResponseSchema,
  "/v3lockpb.Lock/Unlock": lock.UnlockResponseSchema,
};

/**
 * Both servers get each call at the same time, so remaining TTLs differ only by rounding and by scheduling
 * delays.
 */
const ttlToleranceSeconds = 2n;

/**
 * Describes how the outcome of the server under test differs from etcd's. Returns undefined if they are
 * equivalent.
 */
export function difference(path: string, etcd: Outcome, actual: Outcome): string | undefined {
  const aligned = path.endsWith("/LeaseTimeToLive") ? alignTtl(etcd, actual) : actual;
  const [expected, got] = [comparable(path, etcd), comparable(path, aligned)];
  return expected === got ? undefined : `etcd responds\n${expected}\nand the server under test\n${got}`;
}

/**
 * Replaces the remaining TTL in `actual` with etcd's if both leases exist and the TTLs are within the
 * tolerance.
 */
function alignTtl(etcd: Outcome, actual: Outcome): Outcome {
  const schema = rpc.LeaseTimeToLiveResponseSchema;
  const [expected] = etcd.responses.map((bytes) => fromBinary(schema, bytes).TTL);
  const responses = actual.responses.map((bytes) => {
    const response = fromBinary(schema, bytes);
    if (expected === undefined || expected < 0n || response.TTL < 0n || response.TTL > response.grantedTTL)
      return bytes;
    const gap = response.TTL > expected ? response.TTL - expected : expected - response.TTL;
    return gap <= ttlToleranceSeconds ? toBinary(schema, { ...response, TTL: expected }) : bytes;
  });
  return { ...actual, responses };
}

/**
 * Returns the exact bytes followed by their decoded form, or only the normalized form where the bytes may
 * differ.
 */
export function comparable(path: string, outcome: Outcome): string {
  const normalize = normalizers[path];
  const merged = path.endsWith("/RangeStream") ? mergeChunks(outcome.responses) : outcome.responses;
  const responses = merged.map((bytes) => {
    if (normalize !== undefined) return textOf(normalize(bytes));
    return `${bytes.length > 10_000 ? "" : Buffer.from(bytes).toString("hex")}${readable(path, bytes)}`;
  });
  return [`status ${outcome.code} ${outcome.message}`, ...responses].join("\n");
}

/**
 * Merges RangeStream chunks, because the server may choose the boundaries. All chunks but the last must
 * contain only rows.
 */
function mergeChunks(chunks: readonly Uint8Array[]): readonly Uint8Array[] {
  const schema = rpc.RangeStreamResponseSchema;
  const hasOnlyRows = (chunk: Uint8Array) => {
    const range = fromBinary(schema, chunk).rangeResponse;
    return range !== undefined && range.header === undefined && !range.more && range.count === 0n;
  };
  if (chunks.length < 2 || !chunks.slice(0, -1).every(hasOnlyRows)) return chunks;
  // Protobuf decodes concatenated messages as one message with all of their rows.
  return [toBinary(schema, fromBinary(schema, Buffer.concat(chunks)))];
}

function readable(path: string, bytes: Uint8Array): string {
  const schema = responseSchemas[path];
  if (schema === undefined) return "";
  const message = fromBinary(schema, bytes);
  const same = Buffer.compare(toBinary(schema, message), bytes) === 0;
  return ` ${textOf(message)}${same ? "" : " (non-canonical encoding)"}`;
}
