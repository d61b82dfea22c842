/**
 * Bugs of the recovery rules, for `HealingSimulation`. Each changes what the host does with a step, which has
 * the effect of a wrong rule in `decide`, and gets past the loop's own assertions.
 */
import type { BackupCheck } from "../../src/replication/raft/start/bootstrap.ts";
import type { HealingOptions } from "./healing.ts";
import type { SimRecoveryHost } from "./world/sim-recovery-host.ts";

export interface HealingBug extends Required<Pick<HealingOptions, "recovery" | "patchHost">> {
  readonly name: string;
  /** Matches the expected failure message. */
  readonly found: RegExp;
  /** The first seed to try, chosen to trigger the bug quickly. */
  readonly firstSeed: number;
}

export const healingBugs: readonly HealingBug[] = [
  {
    name: "a backup that lacks served writes replaces corrupt data",
    recovery: "automatic",
    found: /durable: .* has lost write/,
    firstSeed: 53,
    patchHost(host) {
      const replace = host.replace.bind(host);
      host.replace = () => replace(0);
    },
  },
  {
    name: "a repair that loses the last writes is tried before the backup",
    recovery: "automatic",
    found: /durable: .* has lost write/,
    firstSeed: 14,
    patchHost(host) {
      const repair = host.repair.bind(host);
      host.repair = () => repair(true);
    },
  },
  {
    name: "stale data is kept without a revision bump",
    recovery: "off",
    found: /unique revisions/,
    firstSeed: 2,
    patchHost: (host) => patchCheck(host, { mustBump: false }),
  },
  {
    name: "a member forgets that it has started without a comparison",
    recovery: "default",
    found: /unique revisions/,
    firstSeed: 35,
    patchHost(host) {
      const writeHistory = host.writeHistory.bind(host);
      host.writeHistory = async (history) => {
        if (history.kind !== "uncompared") await writeHistory(history);
      };
    },
  },
];

function patchCheck(host: SimRecoveryHost, patch: BackupCheck): void {
  const { open } = host;
  host.open = async () => {
    const loaded = await open();
    if (loaded === "empty") return loaded;

    return { ...loaded, serve: (check, hooks) => loaded.serve({ ...check, ...patch }, hooks) };
  };
}
