/**
 * Generates docs/reference/recovery.md from the recovery decision. Run it with Bun; test/e2e/docs checks that
 * the page is current.
 */
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { listsOneMember } from "../src/config/bootstrap.ts";
import type { Config } from "../src/config/config.ts";
import { configFromObject } from "../src/config/from-object.ts";
import type { Facts, MemberState, PendingUpload, RepairFailure } from "../src/recovery/facts.ts";
import { hasPeers } from "../src/recovery/failure.ts";
import { policyOf } from "../src/recovery/policy.ts";
import { preview } from "../src/recovery/preview.ts";
import type { RebaseStep } from "../src/recovery/steps.ts";
import {
  ahead,
  behind,
  clusterVoter,
  current,
  factsOf,
  failed,
  loaded,
  ownResult,
  serving,
  silent,
  starting,
  uncompared,
} from "../src/recovery/testing/examples.ts";

export const pagePath = fileURLToPath(new URL("../docs/reference/recovery.md", import.meta.url));

type Situation = readonly [description: string, facts: Facts];
type Column = readonly [heading: string, settings: Partial<Config>];

const empty = factsOf({ state: "empty" });
const unrepaired = (kind: RepairFailure["kind"]) => ({ kind, reason: "", result: ownResult });
const noBase = (kind: "unfit" | "blocked") => ({ kind, reason: "", hasCopied: false });
const rebase = noBase("blocked");

function comparedLate(revision: number): Facts {
  const upload: PendingUpload = {
    history: uncompared,
    comparison: ahead,
    revision,
    leaseRevisions: 0,
    isSoleVoter: true,
  };
  return factsOf(serving({ upload, revision }));
}

const single: readonly Situation[] = [
  ["No data, and the target has a backup or is unreachable", empty],
  ["The backup has nothing that the data lacks", factsOf(loaded(), { backup: current })],
  ["The backup has later or other writes", factsOf(loaded(), { backup: ahead })],
  [
    "The same, but its own record shows that it has uploaded them",
    factsOf(loaded(), { backup: { ...ahead, isOwnUpload: true } }),
  ],
  ["No response within 3 s (15 s if forced)", factsOf(loaded(), { backup: silent })],
  ["The same, after a start that found later writes", factsOf(loaded(), { backup: silent, history: behind })],
  ["A late response has such writes; the member has accepted none", comparedLate(100)],
  ["The same, but it has accepted writes", comparedLate(101)],
  ["The database cannot be opened", factsOf(failed())],
  ["The WAL does not continue the database", factsOf(failed({ kind: "lost data" }))],
  ["A row is corrupt, and a repair can succeed", factsOf(failed({ wasServing: true, servedRevision: 100 }))],
];

const healing: readonly Situation[] = [
  [
    "A repair would lose a key or the last writes, in two attempts",
    factsOf(failed({ repair: unrepaired("loses keys") })),
  ],
  [
    "The repair has no result at all, and the WAL continues no recovery point",
    factsOf(failed({ repair: unrepaired("no result"), rebase: noBase("unfit") })),
  ],
  [
    "The backup is no better or is unreachable, and a repair keeps every key",
    factsOf(failed({ repair: unrepaired("loses last writes"), rebase })),
  ],
  [
    "Neither works, but the member could serve",
    factsOf(failed({ repair: unrepaired("loses keys"), rebase, servedRevision: 100 })),
  ],
  ["Neither works, and it could not", factsOf(failed({ repair: unrepaired("loses keys"), rebase }))],
  [
    "A disk is missing, full or locked, or a call fails on data that may be intact",
    factsOf(failed({ repair: unrepaired("blocked") })),
  ],
];

const cluster: readonly Situation[] = [
  ["No member has data, and the target has a backup or is unreachable", empty],
  ["The backup has later writes, and a peer leads", factsOf(starting({ isReady: true }), { backup: ahead })],
  ["The same, but no member leads within 5 s", factsOf(starting(), { backup: ahead, nowMs: 5_000 })],
  [
    "The same, and the member may have lost the end of its WAL",
    factsOf(starting({ data: { ...clusterVoter, isRecovering: true } }), { backup: ahead, nowMs: 5_000 }),
  ],
  ["No response within 3 s", factsOf(starting(), { backup: silent })],
  [
    "A row is corrupt, and it is the member's turn to stop",
    factsOf(failed({ wasServing: true, servedRevision: 100, repair: hasPeers })),
  ],
  ["A start finds the database corrupt", factsOf(failed({ repair: hasPeers }))],
  [
    "The same, but no base fits, and the peers have a leader",
    factsOf(
      failed({
        repair: hasPeers,
        rebase: { ...noBase("unfit"), peers: { hasLeader: true, hasSilentVoter: false } },
      }),
    ),
  ],
  ["Its data differs from the peers'", factsOf(failed({ kind: "lost data", hasUnusableFiles: false }))],
];

/** Adapts the state to the steps that a member with this policy has taken before. */
function memberUnder(facts: Facts): MemberState {
  const { member, policy } = facts;

  // A member that may not repair its database does not stop for that.
  if (member.state === "failed" && member.servedRevision !== undefined && !policy.mayRepair) return serving();
  if (member.state !== "serving" || member.data?.isSoleVoter !== false) return member;

  // Whether a member of a cluster stays out of elections was decided when it loaded its data.
  const { step } = preview({ ...facts, member: loaded(clusterVoter) });
  return step.action === "serve" ? { ...member, requiredIndex: step.requiredIndex } : member;
}

function describeBase({ takesBack, isSingle }: RebaseStep): string {
  if (takesBack) return "Takes them back";
  return isSingle ? "Takes a recovery point, and the WAL after it" : "Keeps its ID and WAL, and gets a base";
}

function outcomeOf(situation: Facts, settings: Partial<Config>): string {
  const config = { ...configFromObject({}), backupTo: "backups", ...settings };
  const policy = policyOf(config);
  if (situation.member.state === "empty" && policy.onEmpty === "ignore") return "Starts empty";

  const member = memberUnder({ ...situation, policy });
  const { step, facts } = preview({ ...situation, policy, member });
  switch (step.action) {
    case "serve":
      return "Serves";
    case "watch":
      return step.stale === undefined ? "Serves" : "**Waits**";
    case "wait":
    case "check target":
      return "**Waits**";
    case "keep":
      return "Keeps its data";
    case "open":
      if (facts.history.kind === "behind")
        return outcomeOf({ ...facts, member: loaded(), backup: ahead }, settings);
      return facts.history.kind === "forked" ? "Keeps both histories" : "Serves its old data";
    case "restore":
      return "Restores";
    case "replace":
      return "Restores its own history";
    case "rebase":
      return describeBase(step);
    case "repair":
      return step.lossMax === "nothing"
        ? "Repairs, if that loses nothing"
        : "Repairs without the last writes";
    case "rejoin":
      return listsOneMember(config) ? "**Waits**" : "Rejoins";
    case "halt":
      return "**Halts**";
    case "exit":
      return "**Exits**";
    default:
      throw new Error(`no description of the step ${step.action}`);
  }
}

function tableOf(situations: readonly Situation[], columns: readonly Column[]): string {
  const rowOf = (cells: readonly string[]) => `| ${cells.join(" | ")} |`;
  const headings = ["Situation", ...columns.map(([heading]) => heading)];
  const rows = situations.map(([description, facts]) => [
    description,
    ...columns.map(([, settings]) => outcomeOf(facts, settings)),
  ]);
  return [headings, headings.map(() => "---"), ...rows].map(rowOf).join("\n");
}

export function recoveryPage(): string {
  const one = { initialCluster: "a=http://a:2380" };
  const several = { initialCluster: "a=http://a:2380,b=http://b:2380" };
  const auto = { initialClusterState: "auto" } as const;
  const heals: Column = ["`automatic`", { ...one, recovery: "automatic" }];

  return `# Recovery decisions

<!-- Generated by scripts/recovery-table.ts from src/recovery. Do not edit. -->

These tables show what a member with \`--backup-to\` does for each value of \`recovery\`. Bold outcomes need an operator: see
[Disaster recovery](../operations/disaster-recovery.md). \`etclite utl check --config-file FILE\` prints the decision for a stopped member.
Its \`heal\` means an attempt, which may fail.

By default, a member recovers as far as that loses nothing. \`automatic\` also permits a restore and the loss of a single member's last writes.
With \`initial-cluster-state: auto\`, the default permits a restore into an empty directory, and a rejoin.

## A single or forced member

A member that keeps its data first raises its revision above the backup's.

${tableOf(single, [
  ["Default", one],
  ["Default with `auto`", { ...one, ...auto }],
  heals,
  ["`manual`", { ...one, recovery: "manual" }],
  ["`off`", { ...one, recovery: "off" }],
])}

If a repair fails:

${tableOf(healing, [["Default", one], heals])}

## A member of a cluster

A *base* is an intact database that the member's WAL continues: a peer's, a recovery point, or an empty one.

A cluster accepts \`automatic\` only together with \`initial-cluster-state: auto\`.

${tableOf(cluster, [
  ["Default", several],
  ["Default with `auto`, or `automatic`", { ...several, ...auto }],
  ["`manual`", { ...several, ...auto, recovery: "manual" }],
  ["`off`", { ...several, recovery: "off" }],
])}
`;
}

if (import.meta.main) writeFileSync(pagePath, recoveryPage());
