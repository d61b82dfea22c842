/**
 * `npm run suite -- kubernetes`: runs a real Kubernetes control plane on the server binary. The first run
 * builds Kubernetes from its Go modules, which takes 15 minutes and 2 GB of memory. DESIGN.md lists the
 * checks.
 */

import { join } from "node:path";
import { parseArgs } from "node:util";
import { exec } from "../../framework/exec.ts";
import { PostgresServer } from "../../framework/postgres.ts";
import { Report, requiresTools } from "../../framework/report.ts";
import { commonHelp, commonOptions, scratchDir, serverBinary } from "../../framework/scratch.ts";
import { select } from "../../framework/select.ts";
import { kubernetesVersion, tool } from "../../framework/tools.ts";
import { WitnessServer } from "../../robustness/witness/test-witness.ts";
import { runBenchmark } from "./benchmark.ts";
import { ControlPlanes, kubeBinaries, stopStore } from "./control-planes.ts";
import { controllerChecks } from "./controllers.ts";
import { encryptionChecks } from "./encryption.ts";
import { joinChecks } from "./joins.ts";
import { kineChecks } from "./kine.ts";
import { logChecks } from "./logs.ts";
import { objectChecks } from "./objects.ts";
import { clusterChecks, pairChecks, restartChecks } from "./outages.ts";
import { automaticRestoreCheck, restoreChecks } from "./restores.ts";
import { buildStorageTests, sharedLogWrapper, storageTests } from "./storage-tests.ts";
import { shortIntervalFlags, storeChecks } from "./store.ts";
import { watchChecks } from "./watches.ts";

const groups = [
  "api",
  "uncached",
  "encryption",
  "cluster",
  "pair",
  "joins",
  "restores",
  "controllers",
  "kine",
  "storage",
];
const pairGroups = ["api", "uncached", "encryption", "pair", "controllers", "storage"];
const { values: options } = parseArgs({
  options: {
    ...commonOptions,
    only: { type: "string" },
    run: { type: "string" },
    "shared-log": { type: "boolean", default: false },
    witness: { type: "boolean", default: false },
    figures: { type: "boolean", default: false },
    rounds: { type: "string", default: "2" },
    help: { type: "boolean", default: false },
  },
});
if (options.help) {
  console.log(`usage: npm run suite -- kubernetes [options]
${commonHelp}
  --only REGEX    the groups that match, of ${groups.join()}
  --run REGEX     only checks whose name matches; passed to -test.run for the storage tests
  --shared-log    run the server on a shared log in a temporary PostgreSQL server, instead of Raft
  --witness       run every store as a pair with a witness; supports ${pairGroups.join()}
  --figures       no checks: benchmarks the API server alternately on etcd and on the server binary
  --rounds N      benchmark rounds for --figures (2)`);
  process.exit(0);
}
if (options.witness && options["shared-log"]) throw new Error("--witness needs Raft, not --shared-log");
const only = select(options.witness ? pairGroups : groups, options.only);
const binary = serverBinary(options.server);
const dir = scratchDir("kubernetes", options);
const filter = options.run === undefined ? undefined : new RegExp(options.run);
const reports: Report[] = [];
const newReport = (prefix: string): Report => {
  const report = new Report({ prefix, filter });
  reports.push(report);
  return report;
};

const go = await exec("go", ["version"]).catch(() => undefined);
if (go?.status !== 0) skipSuite("Go is not on the PATH, but is needed to build Kubernetes");
const binaries = await kubeBinaries().catch(skipIfModulesUnavailable);
if (only.includes("storage") && !options.figures) await buildStorageTests().catch(skipIfModulesUnavailable);
if (only.includes("kine") && !options.figures) await tool("kine").catch(skipIfModulesUnavailable);
const sharedLog = options["shared-log"] ? await PostgresServer.start() : undefined;
const versions = `${kubernetesVersion()}, storage tests ${kubernetesVersion("kubernetes-storage", "apiserver")}`;
const replication = sharedLog ? "a shared log" : options.witness ? "a witness" : "Raft";
console.log(`Kubernetes ${versions}, on ${binary} with ${replication}`);
if (options.figures) {
  const etcd = await ControlPlanes.create(join(dir, "etcd"), await tool("etcd"), binaries);
  const etclite = await ControlPlanes.create(join(dir, "etclite"), binary, binaries, sharedLog);
  await runBenchmark({ etcd, etclite }, Number(options.rounds));
  process.exit(0);
}

const world = await ControlPlanes.create(dir, binary, binaries, sharedLog);
const startHub = () => WitnessServer.start("etcd", world.createDir("witness"));
if (options.witness) world.hub = await startHub();
if (only.includes("api")) {
  const members = await world.startStore();
  const api = await world.startApi(members, [
    ...shortIntervalFlags,
    "--disable-admission-plugins=ServiceAccount",
  ]);
  const context = { world, members, api, report: newReport("api") };
  await objectChecks(context);
  await watchChecks(context);
  await storeChecks(context);
  await logChecks(context);
  await restartChecks(context);
  await api.stop();
  await stopStore(members);
}
if (only.includes("uncached")) {
  // Repeat without the API server's watch cache, so that the store serves every read and watch.
  const members = await world.startStore();
  const api = await world.startApi(members, [
    "--watch-cache=false",
    "--disable-admission-plugins=ServiceAccount",
  ]);
  await objectChecks({ world, members, api, report: newReport("uncached") });
  await api.stop();
  await stopStore(members);
}
if (only.includes("encryption")) await encryptionChecks(world, newReport("encryption"));
if (only.includes("cluster")) await clusterChecks(world, newReport("cluster"));
if (only.includes("joins")) {
  const report = newReport("joins");
  if (sharedLog) report.skipped("kubeadm adds members", "members of a shared log join without MemberAdd");
  else await joinChecks(world, report);
}
if (only.includes("restores") && sharedLog) await restoreChecks(world, sharedLog, newReport("restores"));
if (only.includes("restores") && !sharedLog) await automaticRestoreCheck(world, newReport("restores"));
if (only.includes("controllers")) await controllerChecks(world, newReport("controllers"));
if (only.includes("kine")) await kineChecks(world, newReport);
if (only.includes("storage")) {
  const program = sharedLog ? sharedLogWrapper(binary, sharedLog, dir) : binary;
  await storageTests({ binary: program, witness: await world.newWitness(), newReport, run: options.run });
}
if (only.includes("pair") && !sharedLog) {
  // This group is last, because every later store would also get a witness.
  world.hub ??= await startHub();
  await pairChecks(world, newReport("pair"));
}
await world.hub?.close();
await sharedLog?.stop();

const total = new Report();
total.addAll(reports);
total.finish();

/** Skips the suite if the Go modules cannot be downloaded. Rethrows other errors, such as compile errors. */
function skipIfModulesUnavailable(error: unknown): never {
  const text = String(error);
  const reason =
    /^.*(?:dial tcp|lookup|proxyconnect|i\/o timeout|403 Forbidden|404 Not Found|GOPROXY).*$/m.exec(
      text,
    )?.[0];
  if (reason === undefined) throw error;
  skipSuite(`cannot download its Go modules: ${reason.trim()}`);
}

/** Reports the suite as skipped and exits: with status 0, unless its tools are required. */
function skipSuite(why: string): never {
  console.log(`SKIP kubernetes  ${why}`);
  console.log("1 skipped\n0 passed, 0 failed");
  process.exit(requiresTools ? 1 : 0);
}
