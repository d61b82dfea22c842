/**
 * Bugs of the recovery rules, for `HealingSimulation`. Each changes what the host does with a step, which has
 * the effect of a wrong rule in `decide`, and gets past the loop's own assertions.
 */
import type { BackupCheck } from "../../src/replication/raft/start/bootstrap.ts";
import type { HealingOptions } from "./healing.ts";
import type { SimRecoveryHost } from "./world/sim-recovery-host.ts";

export interface HealingBug extends Required<Pick<HealingOptions, "recovery" | "size" | "patchHost">> {
  readonly name: string;
  /** Matches the expected failure message. */
  readonly found: RegExp;
  /** The first seed to try, chosen to trigger the bug quickly. */
  readonly firstSeed: number;
}

const lostWrite = /durable: /;
const noBase = { kind: "unfit", reason: "no base was tried", hasCopied: false } as const;

/** The first three are rules of 0.2.0. */
export const healingBugs: readonly HealingBug[] = [
  {
    name: "a restore ignores the WAL",
    recovery: "automatic",
    size: 1,
    found: lostWrite,
    firstSeed: 3,
    patchHost(host) {
      host.rebase = async () => noBase;
    },
  },
  {
    name: "members without a database wait for a quorum that needs them",
    recovery: "automatic",
    size: 3,
    found: /liveness/,
    firstSeed: 5,
    patchHost(host) {
      host.rebase = async () => noBase;
    },
  },
  {
    name: "a known loss does not raise the revision",
    recovery: "automatic",
    size: 2,
    found: /unique revisions/,
    firstSeed: 124,
    patchHost: (host) => patchCheck(host, { mustBump: false }),
  },
  {
    name: "a repair that loses the last writes is tried before the backup",
    recovery: "automatic",
    size: 1,
    found: lostWrite,
    firstSeed: 62,
    patchHost(host) {
      const repair = host.repair.bind(host);
      host.repair = (step, surveyWal) => repair({ ...step, lossMax: "last writes" }, surveyWal);
    },
  },
  {
    name: "stale data is kept without a revision bump",
    recovery: "off",
    size: 1,
    found: /unique revisions/,
    firstSeed: 6,
    patchHost: (host) => patchCheck(host, { mustBump: false }),
  },
  {
    name: "a member forgets that it has started without a comparison",
    recovery: "default",
    size: 1,
    found: /unique revisions/,
    firstSeed: 54,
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
  host.open = async (step) => {
    const loaded = await open(step);
    if (loaded === "empty") return loaded;

    return { ...loaded, serve: (check, hooks) => loaded.serve({ ...check, ...patch }, hooks) };
  };
}
