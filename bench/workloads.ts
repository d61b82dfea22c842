/**
 * The workloads, in the order in which they run. Add a new workload both here and to the table in DESIGN.md.
 */
import { abuse } from "./abuse.ts";
import { aging } from "./aging.ts";
import { applications, largerValues } from "./applications.ts";
import { failover } from "./cluster/failover.ts";
import { cold } from "./cold.ts";
import type { Context } from "./context.ts";
import { footprint } from "./footprint.ts";
import { growth } from "./growth.ts";
import { idle } from "./idle.ts";
import { kubernetes, kubernetesOnJit } from "./kubernetes.ts";
import { slowCard, slowNetwork } from "./latency.ts";
import { million } from "./million.ts";
import { provisioning } from "./provisioning.ts";
import { quiet } from "./quiet.ts";
import { reboot } from "./reboot.ts";
import { repair } from "./repair.ts";
import { sharedLog } from "./shared-log.ts";
import { slowDisk } from "./slow-disk.ts";
import { startup } from "./startup.ts";

interface Workload {
  /**
   * The names that `--only` matches. Workloads that share a data set use one `run` function, which receives
   * the selected names.
   */
  readonly names: readonly string[];
  readonly run: (context: Context, selected: ReadonlySet<string>) => Promise<void>;
}

/** The workloads of docs/reference/benchmarks.md, which run by default. */
export const publishedNames = [
  "kubernetes",
  "jit",
  "cold",
  "applications",
  "larger-values",
  "footprint",
  "growth",
  "slow-disk",
  "slow-card",
  "slow-network",
  "abuse",
  "startup",
  "reboot",
  "repair",
  "import-cpu",
  "import-memory",
  "idle",
  "memory",
  "start",
  "failover",
];

/**
 * The workloads that `--fastetcd` repeats. They need nothing from a server but etcd's flags and client API.
 */
export const fastetcdNames = ["applications", "slow-disk"];

export const workloads: readonly Workload[] = [
  { names: ["kubernetes"], run: kubernetes },
  { names: ["jit"], run: kubernetesOnJit },
  { names: ["cold"], run: cold },
  { names: ["applications"], run: applications },
  { names: ["larger-values"], run: largerValues },
  { names: ["footprint"], run: footprint },
  { names: ["growth"], run: growth },
  { names: ["slow-disk"], run: slowDisk },
  { names: ["slow-card"], run: slowCard },
  { names: ["slow-network"], run: slowNetwork },
  { names: ["abuse"], run: abuse },
  { names: ["startup"], run: startup },
  { names: ["reboot"], run: reboot },
  { names: ["repair"], run: repair },
  { names: ["import-cpu", "import-memory"], run: provisioning },
  { names: ["idle"], run: idle },
  { names: ["quiet"], run: quiet },
  { names: ["aging"], run: aging },
  { names: ["memory", "start"], run: million },
  { names: ["shared-log", "shared-log-size", "shared-log-load"], run: sharedLog },
  { names: ["failover"], run: failover },
];
