/** `npm run suite -- conformance`: runs third-party test suites against the server binary. See DESIGN.md. */
import { readFileSync } from "node:fs";
import { resolve } from "node:path";
import { killAllPostgres } from "../../framework/postgres.ts";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { integrationSuite, robustnessSuite } from "./adapted.ts";
import { endToEndSuite } from "./end-to-end.ts";
import { type EtcdSuite, runEtcdSuite } from "./etcd-suite.ts";
import { expectations } from "./expectations.ts";
import { runH2spec } from "./h2spec.ts";
import { wrapWithSharedLog } from "./shared-log.ts";

const { options, binary, dir } = setUpSuite(
  "conformance",
  {
    h2spec: { type: "boolean", default: false },
    "etcd-suite": { type: "boolean", default: false },
    "etcd-e2e": { type: "boolean", default: false },
    "etcd-integration": { type: "boolean", default: false },
    "etcd-robustness": { type: "boolean", default: false },
    "shared-log": { type: "boolean", default: false },
    allow: { type: "string" },
    strict: { type: "boolean", default: false },
    only: { type: "string", default: "." },
    etcdctl: { type: "string" },
    etcdutl: { type: "string" },
    "own-ctl": { type: "boolean", default: false },
  },
  `  --h2spec        only h2spec (also what runs when no step is named)
  --allow FILE    h2spec cases that may fail, one "section: title" per line
  --strict        h2spec's strict cases too
  --etcd-suite    etcd's own tests/common
  --etcd-e2e      etcd's own tests/e2e
  --etcd-integration   etcd's own tests/integration
  --etcd-robustness    etcd's own tests/robustness
  --only REGEX    only the tests whose names match
  --shared-log    with --etcd-suite: every cluster keeps its log in PostgreSQL
  --etcdctl PATH, --etcdutl PATH   binaries to use instead of etcd's own
  --own-ctl       also use the server binary as etcdctl and etcdutl`,
);

const hasSharedLog = options["shared-log"];
const hasOtherEtcdStep = options["etcd-e2e"] || options["etcd-integration"] || options["etcd-robustness"];
if (hasSharedLog && (!options["etcd-suite"] || hasOtherEtcdStep)) {
  console.error("--shared-log needs --etcd-suite, and cannot be combined with etcd's other tests");
  process.exit(2);
}

const clientBinary = (named: string | undefined) =>
  named === undefined ? (options["own-ctl"] ? binary : undefined) : resolve(named);
const clients = { etcdctl: clientBinary(options.etcdctl), etcdutl: clientBinary(options.etcdutl) };

const suites: EtcdSuite[] = [];
if (options["etcd-suite"]) {
  const server = hasSharedLog
    ? { binary: await wrapWithSharedLog(binary, dir), expectations: expectations.sharedLog }
    : { binary, expectations: expectations.common };
  suites.push(await endToEndSuite({ name: "common", dir, ...server, ...clients }));
}
if (options["etcd-e2e"])
  suites.push(await endToEndSuite({ name: "e2e", dir, binary, expectations: expectations.e2e, ...clients }));
if (options["etcd-integration"]) suites.push(await integrationSuite({ binary, dir }));
if (options["etcd-robustness"]) suites.push(await robustnessSuite({ binary, dir }));

const report = new Report();
const only = new RegExp(options.only);
if (options.h2spec || suites.length === 0) {
  const lines = options.allow === undefined ? [] : readFileSync(options.allow, "utf8").split("\n");
  const allowed = new Set(lines.filter((line) => line !== "" && !line.startsWith("#")));
  await runH2spec({ binary, dir, report, allowed, strict: options.strict, only });
}
for (const suite of suites) {
  const hadSurprises = await runEtcdSuite(suite, { dir, report, only });
  // The logs may be the only evidence of a rare bug.
  if (hadSurprises) keepScratchDirs();
}
await killAllPostgres();
report.finish();
