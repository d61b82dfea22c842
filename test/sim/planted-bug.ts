/** A bug put in on purpose: whoever checks must be seen to find it. The product has no switches for them. */
import type { EtcdServer } from "../../src/server/etcd-server.ts";
import type { Wal } from "../../src/wal/wal.ts";
import type { AutoFaultKind } from "./auto-faults.ts";
import type { FaultKind } from "./faults.ts";
import type { DurableStore } from "./world/durable-store.ts";
import type { AutoParts } from "./world/sim-auto-host.ts";
import type { SimMember } from "./world/sim-member.ts";
import type { NodeClass } from "./world/sim-node.ts";

export interface PlantedBug {
  readonly name: string;
  /** What has to go wrong for it to be seen. */
  readonly faults: readonly FaultKind[];
  /** How it shows. */
  readonly found: RegExp;
  /** Where to begin to look: with a seed that shows it soon. */
  readonly firstSeed?: number;
  /** Whether there is a client that compacts up to now, reads old revisions and defragments. By default chance decides. */
  readonly changesHistory?: boolean;
  /** Founding members, if it takes a certain number. */
  readonly size?: number;
  readonly nodeClass?: NodeClass;
  readonly wrapWal?: (wal: Wal, member: SimMember) => Wal;
  /** A store was opened, at the start of a process or for a snapshot of the leader's. */
  readonly onStore?: (store: DurableStore) => void;
  /** For members with `--initial-cluster-state auto`. */
  readonly bendAuto?: (parts: AutoParts) => AutoParts;
  readonly autoFaults?: readonly AutoFaultKind[];
  /** Simulated time between two of them, on average. */
  readonly autoFaultEveryMs?: number;
  readonly onServer?: (server: EtcdServer, member: SimMember) => void;
}
