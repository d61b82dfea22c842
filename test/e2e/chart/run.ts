/**
 * `npm run suite -- chart`: tests the Helm chart in deploy/helm/etclite; see DESIGN.md. The checks run in a
 * private network namespace in which members have addresses and DNS names as in Kubernetes.
 */
import { spawn } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { exec, killOnExit, mustExec } from "../../framework/exec.ts";
import { Report } from "../../framework/report.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { tool } from "../../framework/tools.ts";
import { weed } from "../backup/seaweed.ts";
import { Helm } from "./helm.ts";
import { imageOfBinary, imageOfRelease } from "./image.ts";
import { installationChecks, prepareKubernetes } from "./installations.ts";
import { Node } from "./node.ts";
import { podChecks } from "./pods.ts";
import { renderingChecks } from "./rendering.ts";
import { sharedLogPodChecks, sharedLogRenderingChecks } from "./shared-log.ts";
import { valueChecks } from "./values.ts";

const parts = ["values", "pods", "shared-log", "kubernetes"];
const { options, binary, dir } = setUpSuite(
  "chart",
  {
    only: { type: "string", default: "values,pods,shared-log" },
    run: { type: "string" },
    image: { type: "string" },
  },
  `  --only LIST     any of ${parts.join()} (all but the last); kubernetes needs the kubernetes suite's builds
  --run REGEX     only checks whose name matches
  --image PATH    run the containers from a release's image for this architecture (needs skopeo and umoci)`,
);
const only = options.only.split(",");
for (const name of only) if (!parts.includes(name)) throw new Error(`unknown part in --only: ${name}`);
const insideVariable = "ETCLITE_CHART_INSIDE";
const filter = options.run === undefined ? undefined : new RegExp(options.run);

// Built before entering the network namespace, which has no Internet access.
const helmBinary = await tool("helm");
const kubernetes = only.includes("kubernetes") ? await prepareKubernetes() : undefined;
const missing = await missingPodPrerequisite();
if (missing === undefined && only.includes("pods")) await weed();
if (missing === undefined && process.env[insideVariable] === undefined) process.exit(await rerunIsolated());

if (missing === undefined) await mustExec("ip", ["link", "set", "lo", "up"]);
const helm = new Helm(helmBinary, join(dir, "helm"));
const reports = parts.map((prefix) => new Report({ prefix, filter }));
const [values, pods, sharedLog, installations] = reports as [Report, Report, Report, Report];
if (only.includes("values")) {
  await valueChecks(helm, values);
  await renderingChecks(helm, dir, values);
  await sharedLogRenderingChecks(helm, values);
}
if (only.includes("pods") || only.includes("shared-log")) {
  if (missing === undefined) {
    const image = options.image ? await imageOfRelease(options.image, dir) : imageOfBinary(binary, dir);
    mkdirSync(join(dir, "node"));
    const suite = { helm, node: await Node.start(join(dir, "node"), image), dir };
    if (only.includes("pods")) await podChecks({ ...suite, report: pods });
    if (only.includes("shared-log")) await sharedLogPodChecks({ ...suite, report: sharedLog }, binary);
  } else pods.skipped("members", missing);
}
if (kubernetes) await installationChecks({ helm, binary, dir, kubernetes, report: installations });
const total = new Report();
total.addAll(reports);
total.finish();
process.exit();

async function missingPodPrerequisite(): Promise<string | undefined> {
  if (process.platform !== "linux" || process.getuid?.() !== 0)
    return "creating network namespaces requires root on Linux";
  for (const name of ["runc", "ip", "unshare"]) {
    const found = await exec(name, ["--version"]).catch(() => exec(name, ["-V"]).catch(() => undefined));
    if (found === undefined) return `${name} not found in PATH`;
  }
  return undefined;
}

/** Re-executes this suite in private network, mount and PID namespaces, which are removed when it exits. */
function rerunIsolated(): Promise<number> {
  const isolation = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];
  const args = [process.execPath, import.meta.filename, ...process.argv.slice(2)];
  const env = { ...process.env, [insideVariable]: "1" };
  const child = spawn("unshare", [...isolation, ...args], { stdio: "inherit", env });
  killOnExit(child);
  return new Promise((resolve) => child.once("exit", (status) => resolve(status ?? 1)));
}
