/**
 * Checks the HTTP/1.1 endpoints that curl, load balancers and Prometheus use: health, version, metrics and
 * the JSON gateway.
 */
import assert from "node:assert/strict";
import { httpGet, postJson } from "../../framework/http.ts";
import type { Report } from "../../framework/report.ts";
import type { ServerProcess } from "../../framework/server-process.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");

interface GatewayResponse {
  readonly header: {
    readonly cluster_id: string;
    readonly member_id: string;
    readonly revision: string;
    readonly raft_term: string;
  };
}

interface Lease {
  readonly ID: string;
  readonly TTL: string;
  readonly grantedTTL: string;
  readonly keys: string[];
}

export async function httpChecks(server: ServerProcess, report: Report): Promise<void> {
  await endpointChecks(server, report);
  await gatewayChecks(server, report);
}

async function endpointChecks({ clientPort }: ServerProcess, report: Report): Promise<void> {
  const body = async (path: string): Promise<string> => {
    const response = await httpGet(clientPort, path);
    assert.equal(response.status, 200, `${path}: ${response.body}`);
    return response.body;
  };
  await report.check("/health", async () => {
    for (const query of ["", "?serializable=true", "?exclude=NOSPACE"]) {
      assert.deepEqual(JSON.parse(await body(`/health${query}`)), { health: "true", reason: "" });
    }
  });
  await report.check("/livez and /readyz", async () => {
    assert.equal(await body("/livez"), "ok\n");
    assert.equal(await body("/livez?verbose"), "[+]serializable_read ok\nok\n");
    assert.equal(await body("/readyz"), "ok\n");
    const ready = (await body("/readyz?verbose")).trim().split("\n");
    const checks = ["data_corruption", "linearizable_read", "non_learner", "serializable_read"];
    assert.equal(ready.pop(), "ok");
    assert.deepEqual(
      ready.toSorted(),
      checks.map((check) => `[+]${check} ok`),
    );
  });
  await report.check("/version", async () => {
    const wanted = { etcdserver: "3.7.5", etcdcluster: "3.7.0", storage: "3.7.0" };
    assert.deepEqual(JSON.parse(await body("/version")), wanted);
  });
  await report.check("/metrics", async () => {
    const response = await httpGet(clientPort, "/metrics");
    assert.match(response.headers, /^content-type: text\/plain; version=0\.0\.4/im);
    const samples = response.body.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
    for (const sample of samples) assert.match(sample, /^[a-zA-Z_:][\w:]*(\{.*\})? \S+$/);
    const names = new Set(samples.map((sample) => sample.split(/[ {]/)[0]));
    for (const name of [
      "etcd_server_has_leader",
      "etcd_server_is_leader",
      "etcd_server_proposals_committed_total",
      "etcd_server_version",
      "etcd_mvcc_put_total",
      "etcd_debugging_mvcc_current_revision",
      "etcd_disk_wal_fsync_duration_seconds_bucket",
      "process_resident_memory_bytes",
    ]) {
      assert.ok(names.has(name), `no ${name}`);
    }
    assert.ok(samples.includes("etcd_server_has_leader 1"));
  });
  await report.check("an unknown path returns 404", async () => {
    assert.equal((await httpGet(clientPort, "/nothing")).status, 404);
  });
}

/**
 * The `gateway` suite compares all other responses with etcd's. It cannot compare these IDs, TTLs and hashes.
 */
async function gatewayChecks({ clientPort }: ServerProcess, report: Report): Promise<void> {
  const post = <T>(path: string, body: unknown = {}) => postJson<T>(clientPort, `/v3/${path}`, body);

  await report.check("gateway: lease", async () => {
    const id = "7587000000000000007"; // not representable as a double
    const granted = await post<Lease>("lease/grant", { TTL: "100", ID: id });
    assert.deepEqual([granted.ID, granted.TTL], [id, "100"]);
    await post("kv/put", { key: base64("http/l"), value: base64("1"), lease: id });
    const left = await post<Lease>("lease/timetolive", { ID: id, keys: true });
    assert.deepEqual([left.ID, left.grantedTTL, left.keys], [id, "100", [base64("http/l")]]);
    const { leases } = await post<{ leases: { ID: string }[] }>("lease/leases");
    assert.ok(leases.some((lease) => lease.ID === id));
    await post("lease/revoke", { ID: id });
    const gone = await post<{ count?: string }>("kv/range", { key: base64("http/l") });
    assert.equal(gone.count, undefined);
  });
  await report.check("gateway: lease keep-alive, one message of a stream", async () => {
    const { ID } = await post<Lease>("lease/grant", { TTL: "100" });
    const kept = await post<{ result: Lease }>("lease/keepalive", { ID });
    assert.deepEqual([kept.result.ID, kept.result.TTL], [ID, "100"]);
  });
  await report.check("gateway: maintenance and cluster", async () => {
    const status = await post<GatewayResponse & { version: string; leader: string }>("maintenance/status");
    for (const field of Object.values(status.header)) assert.match(field, /^[1-9]\d*$/);
    assert.deepEqual([status.version, status.leader], ["3.7.5", status.header.member_id]);
    assert.ok((await post<{ hash: number }>("maintenance/hash")).hash > 0);
    const hash = await post<GatewayResponse & { hash: number; hash_revision: string }>("maintenance/hashkv");
    assert.equal(hash.hash_revision, hash.header.revision);
    assert.deepEqual(Object.keys(await post<object>("maintenance/alarm")), ["header"]);
    const { members } = await post<{ members: { ID: string; name: string }[] }>("cluster/member/list");
    assert.deepEqual(
      members.map((member) => [member.ID, member.name]),
      [[status.header.member_id, "suite"]],
    );
  });
}
