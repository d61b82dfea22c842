/** Converts responses to text that must be equal for both servers. */
import { type DescMessage, fromBinary, toBinary } from "@bufbuild/protobuf";
import * as rpc from "../../../src/gen/etcdserverpb/rpc_pb.ts";
import * as election from "../../../src/gen/v3electionpb/v3election_pb.ts";
import * as lock from "../../../src/gen/v3lockpb/v3lock_pb.ts";
import type { Outcome } from "./pair.ts";
import { textOf } from "./requests.ts";

const byBytes = (a: Uint8Array, b: Uint8Array) => Buffer.compare(a, b);

/**
 * Normalizes fields that may differ: times, sizes, log indexes and the order of items that etcd keeps in
 * maps.
 */
const levelled: Readonly<Record<string, (bytes: Uint8Array) => unknown>> = {
  "/etcdserverpb.Lease/LeaseTimeToLive": (bytes) => {
    const answer = fromBinary(rpc.LeaseTimeToLiveResponseSchema, bytes);
    answer.keys.sort(byBytes);
    return answer;
  },
  "/etcdserverpb.Lease/LeaseLeases": (bytes) => {
    const answer = fromBinary(rpc.LeaseLeasesResponseSchema, bytes);
    answer.leases.sort((a, b) => (a.ID < b.ID ? -1 : 1));
    return answer;
  },
  "/etcdserverpb.Maintenance/Status": (bytes) => {
    const answer = fromBinary(rpc.StatusResponseSchema, bytes);
    // The number of spaces in these messages depends on a hash of the etcd binary.
    const words = answer.errors.map((error) => error.replaceAll(/ +/g, " ")).sort();
    return { ...answer, errors: words, dbSize: 0n, dbSizeInUse: 0n, raftIndex: 0n, raftAppliedIndex: 0n };
  },
  "/etcdserverpb.Maintenance/Alarm": (bytes) => {
    const answer = fromBinary(rpc.AlarmResponseSchema, bytes);
    answer.alarms.sort((a, b) => a.alarm - b.alarm || (a.memberID < b.memberID ? -1 : 1));
    return answer;
  },
  "/etcdserverpb.Auth/Authenticate": (bytes) => {
    const answer = fromBinary(rpc.AuthenticateResponseSchema, bytes);
    return { ...answer, token: answer.token === "" ? "" : "a token" };
  },
};

const shown: Readonly<Record<string, DescMessage>> = {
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

/** Both servers get each call at the same time, so remaining TTLs differ only by rounding and by scheduling delays. */
const ttlToleranceSeconds = 2n;

/** Describes how the outcome of the server under test differs from etcd's. Returns undefined if they are equivalent. */
export function difference(path: string, etcd: Outcome, actual: Outcome): string | undefined {
  const aligned = path.endsWith("/LeaseTimeToLive") ? alignTtl(etcd, actual) : actual;
  const [expected, got] = [comparable(path, etcd), comparable(path, aligned)];
  return expected === got ? undefined : `etcd responds\n${expected}\nand the server under test\n${got}`;
}

/** Replaces the remaining TTL in `actual` with etcd's if both leases exist and the TTLs are within the tolerance. */
function alignTtl(etcd: Outcome, actual: Outcome): Outcome {
  const schema = rpc.LeaseTimeToLiveResponseSchema;
  const [expected] = etcd.answers.map((bytes) => fromBinary(schema, bytes).TTL);
  const answers = actual.answers.map((bytes) => {
    const response = fromBinary(schema, bytes);
    if (expected === undefined || expected < 0n || response.TTL < 0n || response.TTL > response.grantedTTL)
      return bytes;
    const gap = response.TTL > expected ? response.TTL - expected : expected - response.TTL;
    return gap <= ttlToleranceSeconds ? toBinary(schema, { ...response, TTL: expected }) : bytes;
  });
  return { ...actual, answers };
}

/**
 * Returns the exact bytes followed by their decoded form, or only the normalized form where the bytes may
 * differ.
 */
export function comparable(path: string, outcome: Outcome): string {
  const level = levelled[path];
  const whole = path.endsWith("/RangeStream") ? joinedPieces(outcome.answers) : outcome.answers;
  const answers = whole.map((bytes) => {
    if (level !== undefined) return textOf(level(bytes));
    return `${bytes.length > 10_000 ? "" : Buffer.from(bytes).toString("hex")}${readable(path, bytes)}`;
  });
  return [`status ${outcome.code} ${outcome.message}`, ...answers].join("\n");
}

/**
 * Merges RangeStream chunks, because the server may choose the boundaries. All chunks but the last must
 * contain only rows.
 */
function joinedPieces(pieces: readonly Uint8Array[]): readonly Uint8Array[] {
  const schema = rpc.RangeStreamResponseSchema;
  const hasOnlyRows = (piece: Uint8Array) => {
    const range = fromBinary(schema, piece).rangeResponse;
    return range !== undefined && range.header === undefined && !range.more && range.count === 0n;
  };
  if (pieces.length < 2 || !pieces.slice(0, -1).every(hasOnlyRows)) return pieces;
  // Protobuf decodes concatenated messages as one message with all of their rows.
  return [toBinary(schema, fromBinary(schema, Buffer.concat(pieces)))];
}

function readable(path: string, bytes: Uint8Array): string {
  const schema = shown[path];
  if (schema === undefined) return "";
  const message = fromBinary(schema, bytes);
  const same = Buffer.compare(toBinary(schema, message), bytes) === 0;
  return ` ${textOf(message)}${same ? "" : " (non-canonical encoding)"}`;
}
