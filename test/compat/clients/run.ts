/**
 * `npm run suite -- clients`: runs real clients against the server binary, each with its own server. An
 * external client prints `PASS name` or `FAIL name: reason` for each check, followed by `DONE`.
 */

import { basename, join } from "node:path";
import { exec } from "../../framework/exec.ts";
import { freePort } from "../../framework/ports.ts";
import { Report } from "../../framework/report.ts";
import { select } from "../../framework/select.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { tool } from "../../framework/tools.ts";
import { authTokenChecks } from "./auth-tokens.ts";
import { dirChecks } from "./data-dirs.ts";
import { differenceChecks } from "./differences.ts";
import { documentChecks } from "./documents.ts";
import { Ctl, type CtlContext } from "./etcdctl/ctl.ts";
import { kvChecks } from "./etcdctl/kv.ts";
import { leaseChecks } from "./etcdctl/lease.ts";
import { maintenanceChecks, performanceCheck } from "./etcdctl/maintenance.ts";
import { createTls, tlsChecks } from "./etcdctl/tls.ts";
import { txnChecks } from "./etcdctl/txn.ts";
import { watchChecks } from "./etcdctl/watch.ts";
import { type ClientCommand, goClient, javaClient, pythonClient } from "./external-clients.ts";
import { httpChecks } from "./http.ts";
import { migrationChecks } from "./migration.ts";
import { mixedClusterChecks } from "./mixed-cluster.ts";
import { patroniChecks } from "./patroni.ts";
import { promotedChecks } from "./promoted.ts";
import { proxyChecks } from "./proxy.ts";
import { snapshotChecks } from "./snapshots.ts";
import { upgradePathChecks } from "./upgrade-path.ts";
import { utlChecks } from "./utl.ts";
import { snapFileChecks } from "./without-snap-files.ts";

const clients = [
  "http",
  "etcdctl",
  "etcdctl-tls",
  "snapshots",
  "utl",
  "moves",
  "logins",
  "differences",
  "docs",
  "go",
  "python",
  "java",
  "patroni",
  "proxy",
];
const { options, binary, dir } = setUpSuite(
  "clients",
  {
    only: { type: "string" },
    run: { type: "string" },
    perf: { type: "boolean", default: false },
  },
  `  --only REGEX    the groups that match, of ${clients.join()}
  --run REGEX     only checks whose name matches ("etcdctl watch of a key")
  --perf          also run etcdctl check perf, which takes a minute and judges the host's speed`,
);

const filter = options.run === undefined ? undefined : new RegExp(options.run);
const reports: Report[] = [];
const only = select(clients, options.only);

if (only.includes("http")) {
  const report = newReport("http");
  await withServer("http", (server) => httpChecks(server, report));
}
if (only.includes("etcdctl")) {
  const report = newReport("etcdctl");
  await withServer("etcdctl", async (server) => {
    const ctl = new Ctl(await tool("etcdctl"), `127.0.0.1:${server.clientPort}`);
    await etcdctlChecks({ ctl, server, report });
    if (options.perf) await performanceCheck({ ctl, server, report });
  });
}
if (only.includes("etcdctl-tls")) {
  const report = newReport("etcdctl-tls");
  const clientPort = await freePort();
  const tls = await createTls(join(dir, "certificates"), clientPort);
  const from = { clientPort, flags: tls.server };
  await withServer(
    "etcdctl-tls",
    async (server) => {
      const ctl = new Ctl(await tool("etcdctl"), `127.0.0.1:${clientPort}`, tls.client);
      await etcdctlChecks({ ctl, server, report });
      await tlsChecks(server, tls, report);
    },
    from,
  );
}
if (only.includes("snapshots")) {
  await snapshotChecks({ binary, dir: join(dir, "snapshots"), report: newReport("snapshots") });
}
if (only.includes("utl")) {
  if (basename(binary) === "etcd") newReport("utl").skipped("all", "etcd has no utl subcommand");
  else await utlChecks({ binary, dir: join(dir, "utl"), report: newReport("utl") });
}
if (only.includes("moves")) {
  const report = newReport("moves");
  // Built in advance, because building takes longer than a check's timeout.
  for (const name of ["etcd", "etcdctl", "etcd-3.4", "etcd-3.5", "etcd-3.6"] as const) await tool(name);
  await migrationChecks({ binary, dir: join(dir, "moves"), report });
  await promotedChecks({ binary, dir: join(dir, "promoted"), report });
  await dirChecks({ binary, dir: join(dir, "data-dirs"), report });
  await snapFileChecks({ binary, dir: join(dir, "snap-files"), report });
  await mixedClusterChecks({ binary, dir: join(dir, "neighbours"), report });
  await upgradePathChecks({ binary, dir: join(dir, "journey"), report });
}
if (only.includes("logins")) {
  await authTokenChecks({ binary, dir: join(dir, "logins"), report: newReport("logins") });
}
if (only.includes("differences")) {
  await differenceChecks({ binary, dir: join(dir, "differences"), report: newReport("differences") });
}
if (only.includes("docs")) {
  await documentChecks({ binary, dir: join(dir, "docs"), report: newReport("docs") });
}
if (only.includes("go")) await runClient("go", goClient);
if (only.includes("python")) await runClient("python", pythonClient);
if (only.includes("java")) await runClient("java", javaClient);
if (only.includes("patroni")) {
  await patroniChecks({ binary, dir: join(dir, "patroni"), report: newReport("patroni") });
}
if (only.includes("proxy")) {
  await proxyChecks({ binary, dir: join(dir, "proxy"), newReport, run: options.run });
}

const total = new Report();
total.addAll(reports);
total.finish();

function newReport(prefix: string): Report {
  const report = new Report({ prefix, filter });
  reports.push(report);
  return report;
}

async function etcdctlChecks(context: CtlContext): Promise<void> {
  for (const checks of [kvChecks, txnChecks, watchChecks, leaseChecks, maintenanceChecks]) {
    await checks(context);
  }
}

async function withServer(
  name: string,
  body: (server: ServerProcess) => Promise<void>,
  from: { readonly clientPort?: number; readonly flags?: readonly string[] } = {},
): Promise<void> {
  const flags = ["--watch-progress-notify-interval=500ms", ...(from.flags ?? [])];
  const server = await ServerProcess.ready({ ...from, binary, dir: join(dir, name), flags });
  await body(server);
  const stopped = server.stop(5_000);
  await newReport(name).check("the server stops in time", () => stopped, 10_000);
  await stopped.catch(() => undefined); // reported by the check above
}

/** Runs an external client and counts its PASS and FAIL lines. Exiting without printing DONE is a failure. */
async function runClient(name: string, prepare: () => Promise<ClientCommand>): Promise<void> {
  const client = await prepare();
  await withServer(name, async (server) => {
    const report = newReport(name);
    let done = false;
    const onLine = (line: string): void => {
      if (line === "DONE") done = true;
      else report.countLine(line);
    };
    const args = [...client.args, `127.0.0.1:${server.clientPort}`, ...(options.run ? [options.run] : [])];
    const result = await exec(client.binary, args, { onLine, timeoutMs: 300_000 });
    if (!done || result.status !== 0 || result.timedOut) {
      const output = `${result.stdout.slice(-3000)}\n${result.stderr.slice(-6000)}`;
      report.fail(
        "runs to completion",
        `status ${result.status}${done ? "" : ", DONE was not printed"}\n${output}`,
      );
    }
  });
}
