/** `--feature-gates`: etcd's switches for experimental and recently added features. */

import { parseGoBool } from "../lib/go-number.ts";
import { goQuote } from "../lib/go-quote.ts";

type Stage = "ALPHA" | "BETA";

export interface Gate {
  readonly default: boolean;
  readonly stage: Stage;
  readonly help: string;
  /** If set, the gate is accepted but has no effect, for this reason. */
  readonly accepted?: string;
}

/** etcd 3.7's gates. */
const gateTable = {
  CompactHashCheck: {
    default: false,
    stage: "ALPHA",
    help: "The leader compares the members' hashes after each compaction.",
  },
  FastLeaseKeepAlive: {
    default: true,
    stage: "BETA",
    help: "Renew leases without waiting for committed entries to be applied.",
    accepted: "renewals wait only for a quorum to confirm the leader",
  },
  InitialCorruptCheck: {
    default: false,
    stage: "ALPHA",
    help: "Check for corruption by comparing hashes with peers before serving clients.",
  },
  LeaseCheckpoint: {
    default: false,
    stage: "ALPHA",
    help: "Replicate the remaining TTLs of leases every five minutes. Set it on all members or none.",
  },
  LeaseCheckpointPersist: {
    default: false,
    stage: "ALPHA",
    help: "Persist the remaining TTLs of leases.",
    accepted: "checkpoints are always persisted",
  },
  PriorityRequest: {
    default: false,
    stage: "ALPHA",
    help: "Accept lease revocations even when the server rejects other requests because of overload.",
  },
  SetMemberLocalAddr: {
    default: false,
    stage: "ALPHA",
    help: "Connect to peers from the first non-loopback address in --initial-advertise-peer-urls.",
  },
  StopGRPCServiceOnDefrag: {
    default: false,
    stage: "ALPHA",
    help: "Report the gRPC service as not serving during defragmentation.",
    accepted: "defragmentation does not block requests",
  },
  TxnModeWriteWithSharedBuffer: {
    default: true,
    stage: "BETA",
    help: "Use a shared buffer for the read-only checks of write transactions.",
    accepted: "etclite has no such buffer",
  },
} as const satisfies Record<string, Gate>;

export type GateName = keyof typeof gateTable;

export const gateEntries = Object.entries(gateTable) as readonly (readonly [GateName, Gate])[];
export type FeatureGates = { readonly [Name in GateName]: boolean };

const groups: Readonly<Record<string, Stage>> = { AllAlpha: "ALPHA", AllBeta: "BETA" };

/**
 * Applies `A=true,B=false` to the defaults. AllAlpha and AllBeta set the gates of their stage that are not
 * named explicitly.
 * @throws Error with etcd's message.
 */
export function parseFeatureGates(text: string): FeatureGates {
  const named = new Map<string, boolean>();
  for (const pair of text.split(",")) {
    if (pair === "") continue;
    const at = pair.indexOf("=");
    const name = (at < 0 ? pair : pair.slice(0, at)).trim();
    if (at < 0) throw new Error(`missing bool value for ${name}`);
    const word = pair.slice(at + 1).trim();
    const on = parseGoBool(word);
    if (on === undefined) {
      throw new Error(
        `invalid value of ${name}=${word}, err: strconv.ParseBool: parsing ${goQuote(word)}: invalid syntax`,
      );
    }
    named.set(name, on);
  }
  for (const name of named.keys()) {
    if (!Object.hasOwn(gateTable, name) && !Object.hasOwn(groups, name)) {
      throw new Error(`unrecognized feature gate: ${name}`);
    }
  }
  const result: Record<string, boolean> = {};
  for (const [name, gate] of gateEntries) {
    const group = Object.keys(groups).find((key) => groups[key] === gate.stage) as string;
    result[name] = named.get(name) ?? named.get(group) ?? gate.default;
  }
  return Object.freeze(result) as FeatureGates;
}

/** Formats the gates that differ from their defaults as `A=true,B=false`. */
export function changedGates(gates: FeatureGates): string {
  return gateEntries
    .filter(([name, gate]) => gates[name] !== gate.default)
    .map(([name]) => `${name}=${gates[name]}`)
    .join(",");
}
