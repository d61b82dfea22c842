/** What an operator sees of a shared log: health checks, Status, metrics and the hints of `etclite ctl`. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { exec } from "../../framework/exec.ts";
import { httpGet, httpPost, postJson } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import { ownerPassword, PostgresServer } from "../../framework/postgres.ts";
import type { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import type { Part } from "./part.ts";

interface Member extends Pick<ServerProcess, "clientPort" | "peerPort"> {
  readonly name: string;
  readonly metricsPort: number;
}

interface World {
  readonly report: Report;
  readonly postgres: PostgresServer;
  readonly members: readonly [Member, Member];
  start(member: Member): Promise<ServerProcess>;
  /** Resolves to stdout and stderr. */
  ctl(member: Member, ...args: string[]): Promise<string>;
}

const get = ({ metricsPort }: Member, path: string) =>
  httpGet(metricsPort, path).catch(() => ({ status: 0, body: "" }));

/** The sum of the series that start with `etclite_shared_log_` and `name`; undefined if there is none. */
async function metric(member: Member, name: string): Promise<number | undefined> {
  const lines = (await get(member, "/metrics")).body.split("\n");
  const found = lines.filter((line) => line.startsWith(`etclite_shared_log_${name}`));
  return found.length === 0
    ? undefined
    : found.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

const untilPositive = (member: Member, name: string) =>
  eventually(`${name} of ${member.name} is positive`, async () => ((await metric(member, name)) ?? 0) > 0);

const untilReady = (member: Member) =>
  eventually(`${member.name} is ready`, async () => (await get(member, "/readyz")).status === 200);

async function grpcHealth({ clientPort }: Member): Promise<string[]> {
  const check = (service: string) =>
    postJson<{ status: string }>(clientPort, "/grpc.health.v1.Health/Check", { service });
  return (await Promise.all(["", "etclite.SharedLog"].map(check))).map(({ status }) => status);
}

export const operations: Part = async ({ report, binary, dir }) => {
  const postgres = await PostgresServer.start({ tls: true });
  const url = postgres.url().replace("@", `:${encodeURIComponent(ownerPassword)}@`);
  const member = async (name: string): Promise<Member> => {
    return { name, clientPort: await freePort(), peerPort: await freePort(), metricsPort: await freePort() };
  };
  const running = new Map<Member, ServerProcess>();
  const world: World = {
    report,
    postgres,
    members: [await member("m1"), await member("m2")],
    async start(one) {
      const { name, metricsPort } = one;
      const flags = [
        `--name=${name}`,
        `--shared-log=${url}`,
        `--listen-metrics-urls=http://127.0.0.1:${metricsPort}`,
      ];
      running.set(one, await ServerProcess.start({ ...one, binary: binary(), dir: join(dir, name), flags }));
      return running.get(one)!;
    },
    async ctl({ clientPort }, ...args) {
      const { stdout, stderr } = await exec(binary(), [
        "ctl",
        `--endpoints=127.0.0.1:${clientPort}`,
        ...args,
      ]);
      return stdout + stderr;
    },
  };
  try {
    for (const one of world.members) await (await world.start(one)).ready();
    await checkTokens(world);
    await checkOutage(world);
    await checkLosses(world, () => Promise.all([...running.values()].map((server) => server.stop())));
  } finally {
    for (const server of running.values()) await server.kill();
  }
};

async function checkTokens({ report, postgres, members, ctl }: World): Promise<void> {
  await report.check(
    "every member accepts a token, and the database holds nothing that works as one",
    async () => {
      const [first] = members;
      for (const command of ["user add root:secret", "auth enable"]) await ctl(first, ...command.split(" "));
      const login = { name: "root", password: "secret" };
      const { token } = await postJson<{ token: string }>(first.clientPort, "/v3/auth/authenticate", login);
      const accepts = async (member: Member, text: string) =>
        (await ctl(member, `--auth-jwt-token=${text}`, "user", "list")) === "root\n";
      for (const member of members) assert.ok(await accepts(member, token));
      const rows = await postgres.sql<{ data: Buffer }>("SELECT data FROM etclite.log ORDER BY first_index");
      const [secret, index] = token.split(".");
      assert.ok(!rows.some(({ data }) => data.includes(secret!)));
      // "+" is the length of the field, 43.
      const [, digest] = /root.\+([\w-]{43})/.exec(rows.map(({ data }) => data.toString("latin1")).join())!;
      for (const member of members) assert.ok(!(await accepts(member, `${digest}.${index}`)));
      await ctl(first, "--user=root:secret", "auth", "disable");
    },
  );
}

async function checkOutage({ report, postgres, members, ctl }: World): Promise<void> {
  const store = `postgres://127.0.0.1:${postgres.port}/etclite?schema=etclite`;
  await report.check("healthy members name the store and measure their calls", async () => {
    for (const member of members) {
      await untilReady(member);
      assert.equal(await metric(member, `available{store="${store}"}`), 1);
      await untilPositive(member, 'call_duration_seconds_count{call="read"}');
      assert.deepEqual(await grpcHealth(member), ["SERVING", "SERVING"]);
    }
    await untilPositive(members[0], "bytes_since_snapshot");
  });
  await report.check("an outage fails readiness without disclosing its cause, but not liveness", async () => {
    await postgres.stop();
    for (const member of members) {
      const { status, body } = await get(member, "/readyz");
      assert.equal(status, 503);
      assert.match(body, /^\[-\]shared_log failed: the shared log is unavailable; see the server log$/m);
      assert.ok(!body.includes(store), body);
      assert.match((await get(member, "/health")).body, /"reason":"SHARED LOG UNAVAILABLE"/);
      assert.equal((await get(member, "/livez")).status, 200);
      assert.equal((await get(member, "/health?serializable=true")).status, 200);
      assert.deepEqual(await grpcHealth(member), ["NOT_SERVING", "NOT_SERVING"]);
      assert.equal(await metric(member, "available"), 0);
      await untilPositive(member, "call_failures_total");
    }
  });
  await report.check("Status and ctl name the shared log, and no quorum", async () => {
    const [member] = members;
    assert.match(await ctl(member, "endpoint", "status"), /the shared log is unavailable: postgres:/);
    const hinted = await ctl(member, "put", "a", "b", "--command-timeout=2s");
    assert.match(hinted, /cannot use the database of its shared log/);
    assert.doesNotMatch(hinted, /majority/);
    const state = await httpPost(member.clientPort, "/etclitepb.Admin/ClusterState", "{}");
    assert.match(state.body, /etclite_shared_log_available/);
    for (const secret of [ownerPassword, encodeURIComponent(ownerPassword)])
      assert.ok(!state.body.includes(secret));
  });
  await report.check("all checks recover with the database", async () => {
    await postgres.restart();
    for (const member of members) {
      await untilReady(member);
      assert.deepEqual(await grpcHealth(member), ["SERVING", "SERVING"]);
      assert.equal(await metric(member, "available"), 1);
    }
  });
}

async function checkLosses(world: World, stopAll: () => Promise<unknown>): Promise<void> {
  const { report, postgres, members, ctl } = world;
  const [member] = members;
  /** Writes a key, and returns a function that deletes it and all later records from the log. */
  const putToLose = async (key: string) => {
    const [before] = await postgres.sql<{ last: string }>("SELECT max(last_index) AS last FROM etclite.log");
    assert.equal(await ctl(member, "put", key, "value"), "OK\n");
    return () => postgres.sql("DELETE FROM etclite.log WHERE first_index > $1", [before!.last]);
  };
  await report.check("a repair is counted", async () => {
    await (await putToLose("repaired"))();
    await eventually("a member repairs the log", async () => {
      await get(member, "/readyz");
      const counts = await Promise.all(members.map((one) => metric(one, "repaired_entries_total")));
      return counts.some((count) => count !== undefined && count > 0);
    });
    await untilReady(member);
  });
  await report.check("lost writes are counted across the member's rebuild", async () => {
    const lose = await putToLose("lost");
    await stopAll();
    await lose();
    await world.start(member);
    await untilReady(member);
    assert.equal(await ctl(member, "get", "lost"), "");
    assert.equal(await metric(member, 'rebuilds_total{reason="lost_writes"}'), 1);
  });
  await report.check("a member that starts during an outage is live, and reports the outage", async () => {
    await stopAll();
    await postgres.stop();
    await world.start(member);
    await eventually("the member is live", async () => (await get(member, "/livez")).status === 200);
    assert.match((await get(member, "/readyz")).body, /shared_log failed: the shared log is unavailable/);
    assert.equal(await metric(member, "available"), 0);
    await postgres.restart();
    await untilReady(member);
  });
  await report.check(
    "a leader that cannot manage snapshots counts the failures, and keeps serving",
    async () => {
      await postgres.sql("REVOKE INSERT ON etclite.part FROM etclite");
      // A new leader inspects the snapshots.
      await postgres.stop();
      await get(member, "/readyz");
      await postgres.restart();
      await untilPositive(member, "snapshot_failures_total");
      await untilReady(member);
    },
  );
}
