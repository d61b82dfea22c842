/**
 * Generates src/recovery/DECISIONS.md from the recovery decision. Run it with Bun; test/e2e/docs checks that
 * the page is current.
 */
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { listsOneMember } from "../src/config/bootstrap.ts";
import type { Config } from "../src/config/config.ts";
import { configFromObject } from "../src/config/from-object.ts";
import type { Facts, Failed, MemberState, PendingUpload } from "../src/recovery/facts.ts";
import { hasPeers } from "../src/recovery/failure.ts";
import { initialFacts } from "../src/recovery/loop.ts";
import { policyOf } from "../src/recovery/policy.ts";
import { preview } from "../src/recovery/preview.ts";
import type { RebaseStep, RepairStep } from "../src/recovery/steps.ts";
import {
  ahead,
  behind,
  clusterVoter,
  current,
  factsOf,
  failed,
  loaded,
  serving,
  silent,
  starting,
  uncompared,
} from "../src/recovery/testing/examples.ts";
import {
  type Decision,
  describePath,
  failures,
  isCopyStep,
  type Path,
  pathsFrom,
} from "../src/recovery/testing/paths.ts";

export const pagePath = fileURLToPath(new URL("../src/recovery/DECISIONS.md", import.meta.url));

type Situation = readonly [description: string, facts: Facts];
type Column = readonly [heading: string, settings: Partial<Config>];

const empty = factsOf({ state: "empty" });
const noBase = { kind: "unfit", reason: "", hasCopied: false } as const;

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
  ["The WAL has a corrupt tail", factsOf(failures.corruptTail)],
  ["The WAL does not continue the database for another reason", factsOf(failed({ kind: "lost data" }))],
  ["A row is corrupt, and a repair can succeed", factsOf(failed({ wasServing: true, servedRevision: 100 }))],
];

/** A row of a table that summarizes paths. A decision belongs to the first row that it matches. */
type Case = readonly [description: string, matches: (member: Failed, failure: Failed) => boolean];

const afterRepair: readonly Case[] = [
  [
    "A disk is missing, full or locked, or a call fails on data that may be intact",
    ({ repair }) => repair?.kind === "blocked",
  ],
  [
    "A repair has no result, or would lose a key or the last writes, in two attempts",
    ({ rebase }) => rebase === undefined,
  ],
  [
    "The repair has no result at all, and the WAL continues no recovery point",
    ({ repair, rebase, restore }) =>
      repair?.kind === "no result" && rebase?.kind === "unfit" && restore === undefined,
  ],
  [
    "The backup is no better or is unreachable, and a repair keeps every key",
    ({ repair }) => repair?.kind === "loses last writes",
  ],
  ["None of these works", () => true],
];

const tailOf = ({ repair }: Failed) => (repair && "tail" in repair ? repair.tail : undefined);

const beforeTail: readonly Case[] = [
  [
    "The backup or the member's record of its uploads has entries after the corrupt data",
    (member) =>
      tailOf(member)!.mayBeInBackup && member.rebase === undefined && !tailOf(member)!.changesAccess,
  ],
  [
    "The same, and a readable entry after it enables authentication, or changes users, roles, secrets or members",
    (member) => tailOf(member)!.mayBeInBackup && member.rebase === undefined,
  ],
  [
    "That backup does not respond, is empty, or has a corrupt file",
    ({ rebase }) => rebase?.kind === "blocked",
  ],
  ["The backup is of no use, and there is such an entry", (member) => tailOf(member)!.changesAccess],
  ["The backup is of no use, and there is none", () => true],
];

const withoutCopy: readonly Case[] = [
  ["A row is corrupt, but the member can serve", (_, failure) => failure === failures.corruptRow],
  ["The database cannot be opened", (_, failure) => failure === failures.corruptDatabase],
  ["The WAL has a corrupt tail", (_, failure) => failure === failures.corruptTail],
  [
    "The WAL does not continue the database for another reason",
    ({ rebase }, failure) => failure === failures.corruptWal && !rebase?.hasCopied,
  ],
  [
    "The same, and the attempt has copied data, such as a recovery point",
    (_, failure) => failure === failures.corruptWal,
  ],
  ["The WAL's directory is missing or empty", (_, failure) => failure === failures.lostData],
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
        rebase: { ...noBase, peers: { hasLeader: true, hasSilentVoter: false } },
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

function describeBase({ takesBack, isSingle, mustBeLossless }: RebaseStep): string {
  if (takesBack) return "Takes them back";
  if (!isSingle) return "Keeps its ID and WAL, and gets a base";

  const condition = mustBeLossless ? ", if that loses nothing" : "";
  return `Takes a recovery point and the WAL after it${condition}`;
}

function describeRepair({ truncates, corruptTail, lossMax }: RepairStep): string {
  if (truncates) return "Drops the tail";
  if (corruptTail) return "Continues before it, as below";
  return lossMax === "nothing" ? "Repairs, if that loses nothing" : "Repairs without the last writes";
}

const configWith = (settings: Partial<Config>): Config => ({
  ...configFromObject({}),
  backupTo: "backups",
  ...settings,
});

function outcomeOf(situation: Facts, settings: Partial<Config>): string {
  const config = configWith(settings);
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
    case "restore over":
      return "Restores its own history";
    case "rebase":
      return describeBase(step);
    case "repair":
      return describeRepair(step);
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

function markdownOf(columns: readonly Column[], rows: readonly string[][]): string {
  const rowOf = (cells: readonly string[]) => `| ${cells.join(" | ")} |`;
  const headings = ["Situation", ...columns.map(([heading]) => heading)];
  return [headings, headings.map(() => "---"), ...rows].map(rowOf).join("\n");
}

function tableOf(situations: readonly Situation[], columns: readonly Column[]): string {
  const rows = situations.map(([description, facts]) => [
    description,
    ...columns.map(([, settings]) => outcomeOf(facts, settings)),
  ]);
  return markdownOf(columns, rows);
}

/** Returns every path on which a single member finds no copy, with `initial-cluster-state` new and auto. */
function pathsOfSingle(settings: Partial<Config>): Path[] {
  const { corruptRow, corruptDatabase, corruptTail, corruptWal, lostData } = failures;

  const paths = (["new", "auto"] as const).flatMap((initialClusterState) => {
    const policy = policyOf(configWith({ ...settings, initialClusterState }));
    return [corruptRow, corruptDatabase, corruptTail, corruptWal, lostData].flatMap((member) =>
      pathsFrom({ ...initialFacts(policy), member }),
    );
  });
  return paths.filter((path) => path.every(({ facts }) => facts.member.repair?.kind !== "has peers"));
}

/** The part of the paths that one table shows. */
interface Summary {
  readonly cases: readonly Case[];
  readonly decisionsOf: (path: Path) => readonly Decision[];
  readonly describe: (decision: Decision, settings: Partial<Config>) => string;
}

const isBeforeTail = ({ facts }: Decision): boolean => tailOf(facts.member) !== undefined;

const tails: Summary = {
  cases: beforeTail,
  decisionsOf: (path) => path.filter(isBeforeTail),
  describe: ({ facts }, settings) => outcomeOf(facts, settings),
};

const nextCopies: Summary = {
  cases: afterRepair,
  decisionsOf: (path) => path.slice(1).filter((decision) => !isBeforeTail(decision)),
  describe: ({ facts, step }, settings) =>
    isCopyStep(step) ? outcomeOf(facts, settings) : "No copy is left",
};

const ends: Summary = {
  cases: withoutCopy,
  decisionsOf: (path) => path.slice(-1),
  describe: ({ facts }, settings) => outcomeOf(facts, settings),
};

/** Returns a cell for each case. @throws Error unless all decisions of a case have the same outcome. */
function cellsOf({ cases, decisionsOf, describe }: Summary, settings: Partial<Config>): string[] {
  const outcomes = cases.map(() => new Set<string>());

  for (const path of pathsOfSingle(settings)) {
    const failure = path[0]!.facts.member;
    for (const decision of decisionsOf(path)) {
      const row = cases.findIndex(([, matches]) => matches(decision.facts.member, failure));
      if (row < 0) throw new Error(`no row describes this path: ${describePath(path)}`);
      outcomes[row]!.add(describe(decision, settings));
    }
  }

  return outcomes.map(([outcome, ...others], row) => {
    if (outcome !== undefined && others.length === 0) return outcome;

    const found = [outcome ?? "none", ...others].join("; ");
    throw new Error(
      `"${cases[row]![0]}" needs one outcome with ${JSON.stringify(settings)}, and has: ${found}`,
    );
  });
}

function tableOfPaths(summary: Summary, columns: readonly Column[]): string {
  const cells = columns.map(([, settings]) => cellsOf(summary, settings));
  const rows = summary.cases.map(([description], row) => [
    description,
    ...cells.map((column) => column[row]!),
  ]);
  return markdownOf(columns, rows);
}

export function recoveryPage(): string {
  const one = { initialCluster: "a=http://a:2380" };
  const several = { initialCluster: "a=http://a:2380,b=http://b:2380" };
  const auto = { initialClusterState: "auto" } as const;
  const heals: Column = ["`automatic`", { ...one, recovery: "automatic" }];

  return `# Recovery decisions

<!-- Generated by scripts/recovery-table.ts from src/recovery. Do not edit. -->

These tables show what a member does with each value of [\`recovery\`](../../docs/operations/disaster-recovery.md#what-a-member-does-by-itself). [The design](DESIGN.md) has the reasons.
A member with \`--shared-log\` rejects \`automatic\`, and rebuilds its cache with any other value.

The tables below are for a member with \`--backup-to\`. Without a backup, an empty member starts empty or joins its peers, no data counts as stale, and a repair
uses only the member's own files and its peers. Bold outcomes need an operator.
\`etclite utl check --config-file FILE\` prints the decision for a stopped member. Its \`heal\` means an attempt, which may fail.

## A single or forced member

A member that keeps its data first raises its revision above the backup's. One that "takes them back" fetches the writes that it has lost from the backup.

${tableOf(single, [
  ["Default", one],
  ["Default with `auto`", { ...one, ...auto }],
  heals,
  ["`manual`", { ...one, recovery: "manual" }],
  ["`off`", { ...one, recovery: "off" }],
])}

If the WAL has [a corrupt tail](rebuild/DESIGN.md#a-corrupt-tail), the database is intact and the member has no peer, the first row that applies decides:

${tableOfPaths(tails, [["Default", one], heals])}

If any other repair fails, the first row that applies decides:

${tableOfPaths(nextCopies, [["Default", one], heals])}

If no copy of the data is left to try, the outcome depends on what the member had found:

${tableOfPaths(ends, [["Default", one], heals])}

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
