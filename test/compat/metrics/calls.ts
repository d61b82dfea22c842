/**
 * The calls whose effect on the metrics is compared: every RPC, and the variants that etcd counts
 * differently.
 */
import type { DescMethod, JsonObject } from "@bufbuild/protobuf";
import { Auth, Cluster, KV, Lease, Maintenance, Watch } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Health } from "../../../src/codec/gen/grpc/health/v1/health_pb.ts";
import { Election } from "../../../src/codec/gen/v3electionpb/v3election_pb.ts";
import { Lock } from "../../../src/codec/gen/v3lockpb/v3lock_pb.ts";

export const services = [KV, Watch, Lease, Cluster, Maintenance, Auth, Lock, Election, Health];

export interface Call {
  /** Distinguishes several calls of one method. */
  readonly variant?: string;
  readonly method: DescMethod;
  /**
   * In protobuf's JSON form. A function receives the latest response of each earlier method, by method name.
   */
  readonly request?: JsonObject | ((responses: Readonly<Record<string, JsonObject>>) => JsonObject);
  /** For a stream that stays open: the client cancels it after this number of responses. */
  readonly cancelAfter?: number;
}

const [a, b, c, z] = ["a", "b", "c", "z"].map((key) => btoa(key)) as [string, string, string, string];
const value = btoa("value");
const put = (key: string) => ({ requestPut: { key, value } });
const get = (key: string) => ({ requestRange: { key } });
const exists = (key: string) => ({ key, target: "VERSION", result: "GREATER", version: "0" });
const field = (message: JsonObject | undefined, name: string) => message?.[name] as JsonObject;
const unusedUrl = "http://127.0.0.1:1";

const { range, rangeStream, deleteRange, txn, compact } = KV.method;
const keyCalls: Call[] = [
  { method: KV.method.put, request: { key: a, value } },
  { method: KV.method.put, variant: "prev_kv", request: { key: a, value, prevKv: true } },
  { method: KV.method.put, variant: "ignore_value", request: { key: a, ignoreValue: true } },
  { method: KV.method.put, variant: "ignore_value, missing key", request: { key: z, ignoreValue: true } },
  { method: KV.method.put, variant: "unknown lease", request: { key: a, lease: "99" } },
  { method: KV.method.put, variant: "empty key" },
  { method: range, request: { key: a } },
  { method: range, variant: "serializable", request: { key: a, rangeEnd: z, serializable: true } },
  { method: range, variant: "count", request: { key: a, rangeEnd: z, countOnly: true } },
  { method: range, variant: "future revision", request: { key: a, revision: "999" } },
  { method: rangeStream, request: { key: a, rangeEnd: z } },
  { method: txn, variant: "empty" },
  { method: txn, variant: "one put", request: { success: [put(b)] } },
  { method: txn, variant: "two puts", request: { success: [put(b), put(c)] } },
  { method: txn, variant: "two gets", request: { success: [get(a), get(b)] } },
  { method: txn, variant: "compare and put", request: { compare: [exists(a)], success: [put(a)] } },
  { method: txn, variant: "compare and get", request: { compare: [exists(a)], success: [get(a)] } },
  { method: txn, variant: "two compares", request: { compare: [exists(a), exists(b)], success: [put(a)] } },
  {
    method: txn,
    variant: "first compare fails",
    request: { compare: [exists(z), exists(a)], success: [put(a)], failure: [get(a)] },
  },
  {
    method: txn,
    variant: "nested",
    request: { success: [{ requestTxn: { compare: [exists(a)], success: [put(b), get(a)] } }] },
  },
  {
    method: txn,
    variant: "put with prev_kv",
    request: { success: [{ requestPut: { key: a, value, prevKv: true } }] },
  },
  {
    method: txn,
    variant: "delete with prev_kv",
    request: { success: [{ requestDeleteRange: { key: z, prevKv: true } }] },
  },
  { method: deleteRange, request: { key: c } },
  { method: deleteRange, variant: "prev_kv", request: { key: b, prevKv: true } },
  { method: deleteRange, variant: "missing key", request: { key: z } },
  { method: Watch.method.watch, request: { createRequest: { key: z } }, cancelAfter: 1 },
  {
    method: Watch.method.watch,
    variant: "history",
    // One event, because a busy server may split several over responses.
    request: ({ DeleteRange }) => ({
      createRequest: { key: b, startRevision: field(DeleteRange, "header")["revision"]! },
    }),
    cancelAfter: 2,
  },
  { method: compact, request: { revision: "4", physical: true } },
  { method: compact, variant: "already compacted", request: { revision: "2" } },
  { method: range, variant: "compacted revision", request: { key: a, revision: "2" } },
];

const leaseCalls: Call[] = [
  { method: Lease.method.leaseGrant, request: { ID: "1", TTL: "600" } },
  { method: Lease.method.leaseGrant, variant: "duplicate", request: { ID: "1", TTL: "600" } },
  {
    method: txn,
    variant: "attach two keys",
    request: { success: [b, c].map((key) => ({ requestPut: { key, lease: "1" } })) },
  },
  { method: Lease.method.leaseKeepAlive, request: { ID: "1" } },
  { method: Lease.method.leaseKeepAlive, variant: "unknown lease", request: { ID: "99" } },
  { method: Lease.method.leaseTimeToLive, request: { ID: "1", keys: true } },
  { method: Lease.method.leaseLeases },
  { method: Lease.method.leaseRevoke, request: { ID: "1" } },
  { method: Lease.method.leaseRevoke, variant: "unknown lease", request: { ID: "1" } },
];

const leader = (responses: Readonly<Record<string, JsonObject>>) => field(responses["Campaign"], "leader");
const concurrencyCalls: Call[] = [
  { method: Lease.method.leaseGrant, variant: "for locks", request: { ID: "2", TTL: "600" } },
  { method: Lock.method.lock, request: { name: btoa("lock"), lease: "2" } },
  { method: Lock.method.unlock, request: (responses) => ({ key: field(responses["Lock"], "key") }) },
  { method: Election.method.campaign, request: { name: btoa("election"), lease: "2", value } },
  { method: Election.method.proclaim, request: (responses) => ({ leader: leader(responses), value }) },
  { method: Election.method.leader, request: { name: btoa("election") } },
  { method: Election.method.observe, request: { name: btoa("election") }, cancelAfter: 1 },
  { method: Election.method.resign, request: (responses) => ({ leader: leader(responses) }) },
];

const learner = (responses: Readonly<Record<string, JsonObject>>) => ({
  ID: field(field(responses["MemberAdd"], "member"), "ID"),
});
const alarm = { memberID: "7", alarm: "NOSPACE" };
const operatorCalls: Call[] = [
  { method: Health.method.check },
  { method: Health.method.list },
  { method: Health.method.watch, cancelAfter: 1 },
  { method: Maintenance.method.status },
  { method: Maintenance.method.alarm, variant: "list" },
  { method: Maintenance.method.alarm, variant: "activate", request: { action: "ACTIVATE", ...alarm } },
  { method: KV.method.put, variant: "during NOSPACE", request: { key: a, value } },
  { method: Maintenance.method.alarm, variant: "deactivate", request: { action: "DEACTIVATE", ...alarm } },
  { method: Maintenance.method.hash },
  { method: Maintenance.method.hashKV },
  { method: Maintenance.method.defragment },
  { method: Maintenance.method.snapshot },
  { method: Maintenance.method.moveLeader, request: { targetID: "7" } },
  { method: Maintenance.method.downgrade, request: { action: "VALIDATE", version: "3.6" } },
  { method: Cluster.method.memberList, request: { linearizable: true } },
  { method: Cluster.method.memberAdd, request: { peerURLs: [unusedUrl], isLearner: true } },
  {
    method: Cluster.method.memberUpdate,
    request: (responses) => ({ ...learner(responses), peerURLs: [`${unusedUrl}1`] }),
  },
  { method: Cluster.method.memberPromote, request: learner },
  { method: Cluster.method.memberRemove, request: learner },
];

const auth = Auth.method;
const root = { name: "root", password: "secret" };
const authCalls: Call[] = [
  { method: auth.userAdd, request: root },
  { method: auth.userGrantRole, request: { user: "root", role: "root" } },
  { method: auth.userAdd, variant: "second user", request: { name: "alice", password: "secret" } },
  { method: auth.roleAdd, request: { name: "app" } },
  { method: auth.roleGrantPermission, request: { name: "app", perm: { key: a } } },
  { method: auth.userGrantRole, variant: "second user", request: { user: "alice", role: "app" } },
  { method: auth.authEnable },
  { method: range, variant: "without a token", request: { key: a } },
  { method: KV.method.put, variant: "without a token", request: { key: a } },
  { method: auth.authenticate, variant: "wrong password", request: { ...root, password: "wrong" } },
  { method: auth.authenticate, request: root },
  { method: auth.authStatus },
  { method: auth.userGet, request: { name: "alice" } },
  { method: auth.userList },
  { method: auth.roleGet, request: { role: "app" } },
  { method: auth.roleList },
  { method: auth.userChangePassword, request: { name: "alice", password: "other" } },
  { method: auth.roleRevokePermission, request: { role: "app", key: a } },
  { method: auth.userRevokeRole, request: { name: "alice", role: "app" } },
  { method: auth.roleDelete, request: { role: "app" } },
  { method: auth.userDelete, request: { name: "alice" } },
  { method: auth.authDisable },
];

export const calls: readonly Call[] = [
  ...keyCalls,
  ...leaseCalls,
  ...concurrencyCalls,
  ...operatorCalls,
  ...authCalls,
];
