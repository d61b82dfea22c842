/** A bug that is injected to prove that the checkers detect it. Product code has no switches for these. */
import type { RaftServer } from "../../src/server/raft-server.ts";
import type { Wal } from "../../src/storage/wal/wal.ts";
import type { AutoFaultKind } from "./auto-faults.ts";
import type { FaultKind } from "./faults.ts";
import type { WitnessFaultKind } from "./witness-faults.ts";
import type { DurableStore } from "./world/durable-store.ts";
import type { AutoInputs } from "./world/sim-auto-host.ts";
import type { SimMember } from "./world/sim-member.ts";
import type { NodeClass } from "./world/sim-node.ts";

export interface InjectedBug {
  readonly name: string;
  /** The faults needed to trigger the bug. */
  readonly faults: readonly FaultKind[];
  /** Matches the expected failure message. */
  readonly found: RegExp;
  /** The first seed to try, chosen to trigger the bug quickly. */
  readonly firstSeed?: number;
  /**
   * Whether to run a client that compacts to the current revision, reads old revisions and defragments.
   * Random by default.
   */
  readonly changesHistory?: boolean;
  /** The initial cluster size, if the bug needs a specific one. */
  readonly size?: number;
  /** Whether the bug needs the faults in lost-tails.ts. */
  readonly losesTails?: boolean;
  readonly nodeClass?: NodeClass;
  readonly wrapWal?: (wal: Wal, member: SimMember) => Wal;
  /** Called when a store is opened, at startup or for a snapshot. */
  readonly onStore?: (store: DurableStore) => void;
  /** Overrides the inputs of the `--initial-cluster-state auto` state machine. */
  readonly patchAuto?: (inputs: AutoInputs) => AutoInputs;
  readonly autoFaults?: readonly AutoFaultKind[];
  /** Mean simulated time between `autoFaults`. */
  readonly autoFaultEveryMs?: number;
  readonly witnessFaults?: readonly WitnessFaultKind[];
  readonly onServer?: (server: RaftServer, member: SimMember) => void;
}
