/**
 * A share that stops responding, as a hard NFS mount does when its server is down. Everything except the
 * data directory is on it, and the reader of stderr stalls at the same time.
 */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, readlinkSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Explore } from "../../../src/codec/gen/etclitepb/explore_pb.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { testCertificates } from "../../../src/transport/testing/certificates.ts";
import { GrpcClient } from "../../framework/grpc-client.ts";
import { httpGet } from "../../framework/http.ts";
import { LogPipe } from "../../framework/log-pipe.ts";
import { freePort } from "../../framework/ports.ts";
import { cleanEnvironment, ServerProcess } from "../../framework/server-process.ts";
import { TestClient } from "../../framework/test-client.ts";
import { createLossStats, PowerDisk } from "./power-disk.ts";
import { readThreads } from "./threads.ts";
import type { TrialOptions } from "./trial-options.ts";

/** The waits for the backup, the audit log and the server log add up to 8 s. */
const stopMsMax = 15_000;
/** More than the threads of any runtime's pool. */
const blockedCalls = 40;

/**
 * Resolves to a summary. Rejects if a client is not served, a drop is not reported, or the stop does not end.
 */
export async function hungShare({ binary, dir, random }: TrialOptions): Promise<string> {
  mkdirSync(dir, { recursive: true });
  const disk = new PowerDisk({ dir, random, lossStats: createLossStats(), isUncached: true });
  await disk.on();
  const share = realpathSync(join(dir, "data"));
  const stderr = new LogPipe(join(dir, "stderr"));
  const tlsUrl = `https://127.0.0.1:${await freePort()}`;
  const server = await startServer(binary, join(dir, "server"), share, stderr, tlsUrl);
  const connect = () => new TestClient(new GrpcClient(tlsUrl, { ca: testCertificates.authority }));

  try {
    await server.ready();
    const client = connect();
    await client.put("first", "");
    await eventually("the backup has started", () => readdirSync(join(share, "backup")).length > 1);

    stderr.fill();
    await disk.suspend();
    await useEveryPath(client, connect);
    const dropped = await overflowAuditLog(client, server);

    disk.resume();
    const report = `"dropped_lines":${dropped}}`;
    await eventually(`the audit log has ${report}`, () =>
      readFileSync(join(share, "audit.log"), "utf8").includes(report),
    );
    await eventually("the log continues", () => stderr.read().includes("compact"));
    await connect().put("resumed", "");

    stderr.fill();
    await suspendBetweenCalls(disk, server, share);
    await useEveryPath(client, connect);
    const stopMs = await stop(server);
    return `${dropped} audit records were dropped and reported; the stop took ${Math.round(stopMs)} ms`;
  } finally {
    disk.resume();
    await server.kill();
    stderr.close();
    await disk.off();
  }
}

async function startServer(binary: string, dir: string, share: string, stderr: LogPipe, tlsUrl: string) {
  const { server1 } = testCertificates;
  const tlsFiles = { "cert-file": server1.cert, "key-file": server1.key };
  for (const [name, text] of Object.entries(tlsFiles)) writeFileSync(join(share, name), text);
  mkdirSync(join(share, "backup"));

  const clientPort = await freePort();
  return ServerProcess.start({
    ...stderr.wrap({ binary }),
    dir,
    clientPort,
    // Bun then sizes its thread pool as on a host with two cores.
    env: { ...cleanEnvironment(), GOMAXPROCS: "2" },
    flags: [
      `--listen-client-urls=http://127.0.0.1:${clientPort},${tlsUrl}`,
      ...Object.keys(tlsFiles).map((name) => `--${name}=${join(share, name)}`),
      `--log-outputs=stderr,${join(share, "etcd.log")}`,
      "--enable-log-rotation",
      `--audit-log=${join(share, "audit.log")}`,
      `--backup-to=${join(share, "backup")}`,
    ],
  });
}

/** Causes calls on the certificates, both logs, the audit log and the backup. Every put must succeed. */
async function useEveryPath(client: TestClient, connect: () => TestClient): Promise<void> {
  for (let round = 0; round < blockedCalls; round++) {
    const newcomer = connect();
    const ignored = [
      newcomer.get("first", { timeoutMs: 1_000 }).finally(() => newcomer.close()),
      client.call(Explore.method.auditLines, { revisions: [2n] }, { timeoutMs: 1_000 }),
    ];
    for (const call of ignored) call.catch(() => {});

    // A compaction is logged.
    await client.compact(await client.put("round", String(round)));
    // The backup writes only once per second.
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

/** Resolves to the number of dropped records. */
async function overflowAuditLog(client: TestClient, server: ServerProcess): Promise<number> {
  for (let batch = 0; batch < 1_000; batch++) {
    await Promise.all(Array.from({ length: 100 }, (_, at) => client.put(`${at}`.padEnd(1_000, "k"), "")));

    const { body } = await httpGet(server.clientPort, "/metrics");
    const dropped = Number(/^etclite_audit_log_dropped_lines_total (\d+)$/m.exec(body)![1]);
    if (dropped > 0) return dropped;
  }
  throw new Error("the audit log has dropped no record");
}

/**
 * The kernel lets no process exit while it cannot close a file, or while a FUSE server holds one of its
 * calls. So the share must hang while no file is open and no call is in flight.
 */
async function suspendBetweenCalls(disk: PowerDisk, { pid }: ServerProcess, share: string): Promise<void> {
  const hasOpenFile = () =>
    readdirSync(`/proc/${pid}/fd`).some((fd) => readlinkSync(`/proc/${pid}/fd/${fd}`).startsWith(share));
  // The wait channel of a runnable thread is 0, also if it has sent a call and is about to wait for it.
  const mayBeInCall = () => readThreads(pid, "wchan").some((name) => /^0$|request_wait|fuse/.test(name));
  const isIdle = () => !mayBeInCall() && !hasOpenFile();

  const isSuspended = async () => {
    disk.resume();
    if (!isIdle()) return false;
    await disk.suspend();
    return isIdle();
  };
  await eventually("the server does not use the share", isSuspended, { retryOnError: true });
}

/** Unlike `ServerProcess.stop`, it does not rely on SIGKILL, which a hung share can delay. */
async function stop(server: ServerProcess): Promise<number> {
  const startedMs = performance.now();
  server.signal("SIGTERM");
  await eventually("the server exits", () => server.exit !== undefined, { timeoutMs: stopMsMax });
  assert.equal(server.exit?.status, 0);
  return performance.now() - startedMs;
}
