/** `npm run suite -- conformance`: runs third-party test suites against the server binary. See DESIGN.md. */
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { repository } from "../../framework/paths.ts";
import { killAllPostgres } from "../../framework/postgres.ts";
import { Report } from "../../framework/report.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { runEtcdSuite } from "./etcd-suite.ts";
import { runH2spec } from "./h2spec.ts";
import { sharedLogFailures, wrapWithSharedLog } from "./shared-log.ts";

const { options, binary, dir } = setUpSuite(
  "conformance",
  {
    h2spec: { type: "boolean", default: false },
    "etcd-suite": { type: "boolean", default: false },
    "etcd-e2e": { type: "boolean", default: false },
    "shared-log": { type: "boolean", default: false },
    allow: { type: "string" },
    strict: { type: "boolean", default: false },
    run: { type: "string", default: "." },
    update: { type: "boolean", default: false },
    etcdctl: { type: "string" },
    etcdutl: { type: "string" },
    "own-ctl": { type: "boolean", default: false },
  },
  `  --h2spec        only h2spec (also what runs when no step is named)
  --allow FILE    h2spec cases that may fail, one "section: title" per line
  --strict        h2spec's strict cases too
  --etcd-suite    etcd's own tests/common
  --etcd-e2e      etcd's own tests/e2e
  --shared-log    with --etcd-suite: every cluster keeps its log in PostgreSQL
  --run REGEX     which of those tests
  --update        write their verdicts to expected.txt, or to expected-e2e.txt
  --etcdctl PATH, --etcdutl PATH   binaries to use instead of etcd's own
  --own-ctl       also use the server binary as etcdctl and etcdutl`,
);

const hasSharedLog = options["shared-log"];
if (hasSharedLog && (!options["etcd-suite"] || options["etcd-e2e"] || options.update)) {
  console.error("--shared-log needs --etcd-suite, and cannot be combined with --etcd-e2e or --update");
  process.exit(2);
}
const clientBinary = (named: string | undefined) =>
  named === undefined ? (options["own-ctl"] ? binary : undefined) : resolve(named);
const report = new Report();
const suites = [
  ...(options["etcd-suite"] ? [{ suite: "common", expected: "expected.txt" } as const] : []),
  ...(options["etcd-e2e"] ? [{ suite: "e2e", expected: "expected-e2e.txt" } as const] : []),
];
if (options.h2spec || suites.length === 0) {
  const lines = options.allow === undefined ? [] : readFileSync(options.allow, "utf8").split("\n");
  const allowed = new Set(lines.filter((line) => line !== "" && !line.startsWith("#")));
  await runH2spec({ binary, dir, report, allowed, strict: options.strict });
}
for (const { suite, expected } of suites) {
  await runEtcdSuite({
    suite,
    binary: hasSharedLog ? await wrapWithSharedLog(binary, dir) : binary,
    failures: hasSharedLog ? sharedLogFailures : {},
    dir,
    report,
    expectedFile: join(repository, "test", "compat", "conformance", expected),
    run: new RegExp(options.run),
    etcdctl: clientBinary(options.etcdctl),
    etcdutl: clientBinary(options.etcdutl),
    update: options.update,
  });
}
await killAllPostgres();
report.finish();
