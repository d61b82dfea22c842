/**
 * `npm run suite -- postgres`: tests the shared log against PostgreSQL servers that the suite starts itself.
 */

import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { killAllPostgres } from "../../framework/postgres.ts";
import { seedFrom } from "../../framework/random.ts";
import { Report } from "../../framework/report.ts";
import { commonHelp, commonOptions, scratchDir, serverBinary } from "../../framework/scratch.ts";
import { select } from "../../framework/select.ts";
import { memberErrors } from "./members/errors.ts";
import { laggingStandby } from "./members/lagging.ts";
import { connections, outages } from "./members/outages.ts";
import { partitions } from "./members/partitions.ts";
import { processFailures } from "./members/processes.ts";
import { restores } from "./members/restores.ts";
import { smoke } from "./members/smoke.ts";
import { snapshots } from "./members/snapshots.ts";
import { migrationByBackup } from "./migration/backups.ts";
import { migrationBySnapshot } from "./migration/snapshots.ts";
import { operations } from "./operations.ts";
import type { Part } from "./part.ts";
import {
  contractOverTls,
  contractThroughPgBouncer,
  contractThroughPgpool,
  plainContract,
} from "./store-contract.ts";
import { storeErrors } from "./store-errors.ts";
import { storeFailovers, storeRaces, storeWithStandby } from "./store-failures.ts";

const parts: Readonly<Record<string, Part>> = {
  operations,
  "store/contract": plainContract,
  "store/tls": contractOverTls,
  "store/pgbouncer": contractThroughPgBouncer,
  "store/pgpool": contractThroughPgpool,
  "store/errors": storeErrors,
  "store/races": storeRaces,
  "store/standby": storeWithStandby,
  "store/failover": storeFailovers,
  "migration/snapshots": (context) => migrationBySnapshot(context, options["etcd-dir"]),
  "migration/backups": migrationByBackup,
  smoke,
  "members/processes": processFailures,
  "members/partitions": partitions,
  "members/outages": outages,
  "members/connections": connections,
  "members/lagging": laggingStandby,
  "members/restores": restores,
  "members/snapshots": snapshots,
  "members/errors": memberErrors,
};

const { values: options } = parseArgs({
  options: {
    ...commonOptions,
    only: { type: "string" },
    "etcd-dir": { type: "string" },
    run: { type: "string" },
    seed: { type: "string" },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (options.help) {
  console.log(`usage: npm run suite -- postgres [options]
${commonHelp}
  --only REGEX    the groups that match, of ${Object.keys(parts).join(", ")}
                  store tests the log store directly, and needs no binary; members, what clients observe under faults;
                  smoke is a short check of two members; operations checks health, Status and metrics during outages;
                  migration moves data between etcd, Raft and a shared log, and needs Go
  --etcd-dir DIR  directory of etcd, etcdctl and etcdutl (default: 3.7.5, built from their Go modules)
  --run REGEX     only checks whose name matches
  --seed S        repeat the random choices of a run, but not its timing`);
  process.exit(0);
}

const selected = select(Object.keys(parts), options.only);
const root = scratchDir("postgres-suite", options);
const seed = seedFrom(options.seed);
const filter = options.run === undefined ? undefined : new RegExp(options.run);
const total = new Report();
console.log(`seed ${seed}`);
for (const [name, part] of Object.entries(parts)) {
  if (!selected.includes(name)) continue;
  const report = new Report({ prefix: name, filter });
  const dir = join(root, name);
  mkdirSync(dir, { recursive: true });
  try {
    await part({ report, binary: () => serverBinary(options.server), dir, seed });
  } catch (cause) {
    report.fail("setup", (cause as Error).stack ?? String(cause));
  }
  await killAllPostgres();
  total.addAll([report]);
}
total.finish();
process.exit();
