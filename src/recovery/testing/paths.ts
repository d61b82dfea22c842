/**
 * Enumerates what `decide` does after a failure, for every result that its steps can have. The tests and the
 * tables of ../DECISIONS.md share these paths.
 */
import { type Config, ConfigError } from "../../config/config.ts";
import { configFromObject } from "../../config/from-object.ts";
import { LostDataError, RepairWantedError, UnusableFilesError } from "../../lib/lost-data-error.ts";
import { CorruptTailError, type WalTail } from "../../replication/raft/start/wal-tail.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import { attemptsAfter } from "../attempts.ts";
import { decide } from "../decide.ts";
import { afterBase, type CopyStep, type Tried, withCorruptTail } from "../decide-copy.ts";
import type { Facts, Failed, Policy, RebaseFailure, RepairFailure } from "../facts.ts";
import { failedWith, hasPeers } from "../failure.ts";
import { policyOf } from "../policy.ts";
import type { RebaseStep, RepairStep, Step } from "../steps.ts";
import { failed, ownResult } from "./examples.ts";

// ---- the policies ----

/** The values of each setting that `policyOf` reads. */
const settingValues = {
  recovery: ["default", "automatic", "manual", "off"],
  initialClusterState: ["new", "existing", "auto"],
  initialCluster: ["default=http://localhost:2380", "default=http://localhost:2380,b=http://b:2380"],
  backupTo: ["", "backups"],
  sharedLog: ["", "postgres://db/etclite"],
  storageBackend: ["sqlite", "memory"],
};

/** Returns every combination of those values that a server accepts. */
function validConfigs(): Config[] {
  let combinations: object[] = [{}];
  for (const [name, values] of Object.entries(settingValues))
    combinations = combinations.flatMap((others) => values.map((value) => ({ ...others, [name]: value })));

  return combinations.flatMap((settings) => {
    try {
      return configFromObject(settings);
    } catch (error) {
      if (error instanceof ConfigError) return [];
      throw error;
    }
  });
}

/** Returns each distinct policy of a server process, and of an application that may or may not wait. */
export function validPolicies(): Policy[] {
  const policies = validConfigs().flatMap((config) => {
    const embedded = policyOf({ ...config, library: true });
    return [policyOf(config), embedded, { ...embedded, mayWait: false }];
  });
  return [...new Map(policies.map((policy) => [JSON.stringify(policy), policy])).values()];
}

// ---- the failures ----

const shortage = { path: "data", freeBytes: 1, downloadBytes: 0 };
const withLostUploads = failed({ kind: "lost data", indexInBackup: 20 });

/** The states in which a path starts. */
export const failures = {
  corruptDatabase: failedWith(new BackendCorruptError("store.db", "header", "not a database"), false),
  corruptWal: failedWith(new UnusableFilesError("a frame of the WAL is corrupt"), false),
  /** Of a single member. The paths do not depend on the content of that tail. */
  corruptTail: failedWith(new CorruptTailError("the WAL has a corrupt tail", {} as WalTail, true), false),
  /** A missing WAL, or a verdict of the peers. */
  lostData: failedWith(new LostDataError("the data is lost"), false),
  lostDataWhileServing: failedWith(new LostDataError("the data differs from the peers'"), true),
  corruptRow: failedWith(new RepairWantedError("a row is corrupt", 100), true),
  corruptRowInCluster: failedWith(new RepairWantedError("a row is corrupt", 100, true), true),
  lostUploads: withLostUploads,
  lostUploadsInCluster: { ...withLostUploads, repair: hasPeers },
  needsBump: failed({ kind: "needs bump", hasUnusableFiles: false }),
  noSpace: failed({ kind: "other", hasUnusableFiles: false, shortage }),
  other: failedWith(new Error("the port is in use"), false),
} satisfies Record<string, Failed>;

/** Returns the failures that a member can have. It stops with usable data only if it may repair that. */
export function failuresUnder({ mayRepair }: Policy): Failed[] {
  const hasUsableData = ({ servedRevision, indexInBackup }: Failed) =>
    servedRevision !== undefined || indexInBackup !== undefined;
  return Object.values(failures).filter((failure) => mayRepair || !hasUsableData(failure));
}

// ---- the ways in which a step fails ----

const reason = "";

const besideIntactDatabase = [false, true].flatMap((mayBeInBackup) =>
  [false, true].map((changesAccess) => withCorruptTail({ index: 9, mayBeInBackup, changesAccess }, reason)),
);

function repairFailures({ lossMax, corruptTail, truncates }: RepairStep): RepairFailure[] {
  if (truncates !== undefined) return [{ kind: "blocked", reason }];

  const always: RepairFailure[] = [
    hasPeers,
    { kind: "blocked", reason },
    { kind: "no result", reason },
    { kind: "loses keys", reason, result: ownResult },
  ];
  if (lossMax !== "nothing") return always;

  const withTail = corruptTail ? besideIntactDatabase : [];
  return [...always, { kind: "loses last writes", reason, result: ownResult }, ...withTail];
}

function rebaseFailures({ isSingle }: RebaseStep): RebaseFailure[] {
  const plain = (["unfit", "blocked"] as const).flatMap((kind) => [
    { kind, reason, hasCopied: false },
    { kind, reason, hasCopied: true },
  ]);
  if (isSingle) return [...plain, { kind: "unfit", reason, hasCopied: true, hasPeers: true }];

  const unsent: RebaseFailure = { kind: "blocked", reason, hasCopied: false, wasUnsent: true };
  return [...plain, unsent].flatMap((failure) => [
    failure,
    { ...failure, peers: { hasLeader: true, hasSilentVoter: false } },
    { ...failure, peers: { hasLeader: false, hasSilentVoter: true } },
  ]);
}

/** Returns each way in which `step` can fail, as the loop adds it to the member's state. */
function failuresOf(step: CopyStep): Tried[] {
  switch (step.action) {
    case "repair":
      return repairFailures(step).map((repair) => ({ repair }));
    case "rebase":
      return rebaseFailures(step).map(afterBase);
    case "restore over":
      return [{ restore: { reason, bytes: 0 } }];
  }
}

// ---- the paths ----

export interface Decision {
  readonly facts: Facts & { readonly member: Failed };
  readonly step: Step;
}

/** Every decision but the last has chosen a copy, and that step has failed. */
export type Path = readonly Decision[];

export const isCopyStep = (step: Step): step is CopyStep =>
  step.action === "repair" || step.action === "rebase" || step.action === "restore over";

/** Far more than the number of copies, so a longer path repeats itself. */
const stepsMax = 12;

/**
 * Returns every path from a failure to the first step that tries no copy. A copy that succeeds ends a path
 * early, and adds no decision. If the last step fails, such as a rejoin, that is the start of another path.
 * @param decideStep Replaces `decide`, to inject a bug.
 * @throws Error if a path does not end.
 */
export function pathsFrom(start: Decision["facts"], decideStep = decide): Path[] {
  const paths: Path[] = [];

  const follow = (facts: Decision["facts"], before: Path) => {
    const step = decideStep(facts);
    const path = [...before, { facts, step }];
    if (!isCopyStep(step)) {
      paths.push(path);
      return;
    }
    if (path.length > stepsMax) throw new Error(`a path does not end: ${describePath(path)}`);

    for (const tried of failuresOf(step)) {
      const member = { ...facts.member, ...tried };
      follow({ ...facts, member, attempts: attemptsAfter(facts, step, member, facts.nowMs) }, path);
    }
  };

  follow(start, []);
  return paths;
}

/** Lists the policy, and each step with the results that have led to it, for an error message. */
export function describePath(path: Path): string {
  const { policy, member, attempts } = path[0]!.facts;
  const steps = path.map(({ facts: { member }, step }) => {
    const { repair, rebase, restore } = member;
    return `${JSON.stringify({ repair: repair?.kind, rebase, restore })}: ${step.action}`;
  });
  const start = `${member.kind} (${member.error.message})`;
  return [start, JSON.stringify(policy), JSON.stringify(attempts), ...steps].join("\n  ");
}
