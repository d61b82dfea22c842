/**
 * Tests `--auth-token-persistent` with a client that authenticates only once, as many do, across a restart of
 * each member and changes to users and roles. Also tests a mixed cluster with an etcd that has the same
 * signing key.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { Cluster } from "../../framework/cluster/cluster.ts";
import type { ClusterMember } from "../../framework/cluster/member.ts";
import { httpPost } from "../../framework/http.ts";
import type { Report } from "../../framework/report.ts";
import { tool } from "../../framework/tools.ts";
import { Ctl, RunningCtl } from "./etcdctl/ctl.ts";
import { goClient } from "./external-clients.ts";

interface AuthTokenSuite {
  readonly binary: string;
  readonly dir: string;
  readonly report: Report;
}

export async function authTokenChecks({ binary, dir, report }: AuthTokenSuite): Promise<void> {
  if (basename(binary) === "etcd") {
    report.skipped("all", "tests an etclite-only flag");
    return;
  }
  await report.check(
    "a token survives restarts and unrelated auth changes, and is invalidated by a password change",
    async () => checkTokenLifetime(binary, await startMembers(binary, join(dir, "outlives"))),
    120_000,
  );
  await report.check(
    "etclite and etcd accept each other's tokens when they share the signing key",
    async () => checkMixedCluster(binary, await startMembers(await tool("etcd"), join(dir, "beside"))),
    120_000,
  );
}

interface Secured {
  readonly cluster: Cluster;
  /** Authenticates as root. */
  readonly ctl: Ctl;
}

/** Starts three members with authentication. `alice` has read-write access to the keys under `login/`. */
async function startMembers(binary: string, dir: string): Promise<Secured> {
  mkdirSync(dir, { recursive: true });
  const key = join(dir, "token.key");
  writeFileSync(key, randomBytes(32), { mode: 0o600 });
  const flags = (member: ClusterMember) => [
    `--auth-token=jwt,sign-method=HS256,priv-key=${key}`,
    "--bcrypt-cost=4",
    ...(basename(member.binary!) === "etcd" ? [] : ["--auth-token-persistent"]),
  ];
  const cluster = await Cluster.start({ binary, dir, size: 3, flags });
  return {
    cluster,
    ctl: await secure(cluster, { name: "alice", password: "hers", role: "writer", prefix: "login/" }),
  };
}

/**
 * Enables authentication with root (password `secret`) and a user with read-write access to a prefix.
 * Returns an etcdctl that authenticates as root.
 */
export async function secure(
  { urls }: Cluster,
  { name, password, role, prefix }: Record<"name" | "password" | "role" | "prefix", string>,
): Promise<Ctl> {
  const etcdctl = await tool("etcdctl");
  const open = new Ctl(etcdctl, urls.join());
  for (const args of [
    "user add root:secret",
    "user grant-role root root",
    `user add ${name}:${password}`,
    `role add ${role}`,
    `role grant-permission ${role} readwrite ${prefix} --prefix`,
    `user grant-role ${name} ${role}`,
    "auth enable",
  ]) {
    await open.ok(args.split(" "));
  }
  return new Ctl(etcdctl, urls.join(), ["--user=root:secret"]);
}

async function checkTokenLifetime(binary: string, { cluster, ctl }: Secured): Promise<void> {
  const endpoints = cluster.members.map(({ url }) => url).join();
  const { binary: client } = await goClient();
  const login = new RunningCtl(client, ["login", endpoints, "alice", "hers"]);
  await login.waitForLines(1);
  for (const at of [0, 1, 2]) {
    await ctl.ok(["user", "add", `other${at}`, "--no-password"]);
    await cluster.restart(at, binary);
    await ctl.ok(["role", "grant-permission", "writer", "readwrite", `more${at}`]);
  }
  login.type("\n");
  assert.match((await login.waitForLines(2))[1]!, /^KEPT [1-9]\d* writes, [1-9]\d* renewals$/);
  await ctl.ok(["user", "passwd", "alice", "--interactive=false"], { input: "new\n" });
  login.type("\n");
  assert.deepEqual((await login.waitForLines(3))[2], "ENDED");
  await cluster.stop();
}

async function checkMixedCluster(binary: string, { cluster, ctl }: Secured): Promise<void> {
  await cluster.restart(1, binary);
  const etclite = await cluster.restart(0, binary);
  const etcd = cluster.members[2]!;
  const [etcliteToken, etcdToken] = [await tokenOf(etclite), await tokenOf(etcd)];
  for (const token of [etcliteToken, etcdToken]) {
    for (const server of cluster.members) assert.equal(await put(server, token), "ok");
  }
  await ctl.ok(["role", "add", "other"]);
  // Any auth change invalidates the tokens that etcd issued, and etcd rejects every older token.
  const old = "etcdserver: revision of auth store is old";
  assert.deepEqual(
    await Promise.all([
      put(etclite, etcliteToken),
      put(etclite, etcdToken),
      put(etcd, etcliteToken),
      put(etcd, etcdToken),
    ]),
    ["ok", old, old, old],
  );
  assert.equal(await put(etclite, await tokenOf(etcd)), "ok");
  const hashes = await ctl.json<{ HashKV: { hash: number } }[]>(["endpoint", "hashkv"]);
  assert.equal(new Set(hashes.map(({ HashKV }) => HashKV.hash)).size, 1);
  await cluster.stop();
}

async function post(server: ClusterMember, path: string, body: object, token?: string): Promise<object> {
  const headers = token === undefined ? [] : [`Authorization: ${token}`];
  const response = await httpPost(server.clientPort, path, JSON.stringify(body), undefined, headers);
  return JSON.parse(response.body) as object;
}

async function tokenOf(server: ClusterMember): Promise<string> {
  const response = await post(server, "/v3/auth/authenticate", { name: "alice", password: "hers" });
  return (response as { token: string }).token;
}

/** Returns "ok" or the error message. */
async function put(server: ClusterMember, token: string): Promise<string> {
  const response = await post(server, "/v3/kv/put", { key: btoa("login/a"), value: btoa("1") }, token);
  return (response as { message?: string }).message ?? "ok";
}
