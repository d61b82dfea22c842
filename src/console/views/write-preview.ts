/** The dialog that previews an import, a copy or an undo, and then writes the keys. */

import { hasReason } from "../../codec/errors/etcd-error.ts";
import type { KeyAndValue } from "../../provision/file/key-list.ts";
import { deletionsOf, type PastKeys, type TimedDeletion } from "../deletions.ts";
import { h, notify, notifyUntilClosed, type Running, replace, showDialog } from "../dom.ts";
import { errorText } from "../error-text.ts";
import { countText, keysText, keyText, namesText } from "../key-texts.ts";
import { explainCompacted } from "../past.ts";
import { mayAccess, ownPermissions } from "../store.ts";
import { KeyWriter, planWrites, type SkipReason, type Write, type WritePlan } from "../write-keys.ts";
import { DeletionChoice, type Revisions } from "./deletion-choice.ts";

const pastTense = { Import: "Imported", Copy: "Copied", Restore: "Restored" } as const;

export interface WriteRequest {
  readonly verb: keyof typeof pastTense;
  /** Where the keys come from. */
  readonly source: string;
  /** The past revision at which the keys were read. 0 or absent if they are not from the history. */
  readonly revision?: number;
  readonly keys: readonly KeyAndValue[];
  /** Whether none of `keys` exists now, which saves looking each of them up. */
  readonly areAbsent?: boolean;
  /** Leased keys that were left out of `keys`, because a copy would get another name. */
  readonly leasedElsewhere?: readonly string[];
  /** Set for an undo whose deletions are not known yet: where in the history `keys` were read. */
  readonly undoes?: PastKeys;
  /** Set for an undo whose deletions are known, earliest first. Each key then belongs to its deletion. */
  readonly deletions?: readonly TimedDeletion[];
  /** The deletions that are selected at first. Default: the earliest. */
  readonly initial?: Revisions;
  /** Deleted keys that were left out of `keys`, because their values have been compacted. */
  readonly compacted?: readonly string[];
  /** Sentences about the source. */
  readonly notes?: readonly string[];
}

export interface Preview extends WriteRequest {
  readonly plan: WritePlan;
  /** The keys of the request that were left out of `keys`, because the user's roles do not cover them. */
  readonly denied: readonly string[];
  /** When the keys were deleted. Empty unless this is an undo. */
  readonly deletions: readonly TimedDeletion[];
}

export async function preview(request: WriteRequest, { report }: Running): Promise<Preview> {
  const { undoes, deletions = [] } = request;
  const permissions = await ownPermissions();
  const { keys = [], forbidden = [] } = Object.groupBy(request.keys, ({ key }) =>
    mayAccess(permissions, key, "mayRead") && mayAccess(permissions, key, "mayWrite") ? "keys" : "forbidden",
  );
  const denied = forbidden.map(({ key }) => key);

  const onBatch = () => report(`Comparing ${keysText(keys.length)}…`);
  onBatch();
  const plan = await planWrites(keys, onBatch, request.areAbsent);
  if (undoes === undefined) return { ...request, keys, denied, plan, deletions };

  // Only now does the history have the deletion of every key that the plan found absent.
  report("Reading the deletions…");
  const absent = plan.absent.map(({ key }) => key);
  const names = keys.map(({ key }) => key);
  const found = await deletionsOf(names, absent, undoes).catch((error: unknown) =>
    explainCompacted(error, absent[0]!),
  );
  return { ...request, keys, denied, plan, deletions: found };
}

/** The part of a plan that the selected deletions cover. */
interface Scope extends WritePlan {
  /** Sentences about the keys that stay absent. */
  readonly exclusions: readonly string[];
}

function scopeOf({ plan, keys, undoes }: Preview, choice: DeletionChoice | undefined): Scope {
  const { earlier = [], later = [] } = choice?.excluded ?? {};
  const excluded = new Set([...earlier, ...later]);
  const missing = new Set([...plan.absent.map(({ key }) => key), ...plan.leaseEnded]);
  const stayAbsent = (keys: readonly string[], when: string) =>
    absenceText(
      keys.filter((key) => missing.has(key)),
      when,
    );

  const isChosen = ({ key }: KeyAndValue) => !excluded.has(key);
  const absent = plan.absent.filter(isChosen);
  const leaseEnded = plan.leaseEnded.filter((key) => !excluded.has(key));
  const exclusions = choice?.isEmpty
    ? ["Select the deletions to undo."]
    : [...stayAbsent(earlier, "earlier"), ...stayAbsent(later, "later")];

  // The values of one past revision can replace later ones, whichever deletions are selected.
  if (undoes !== undefined) return { ...plan, absent, leaseEnded, exclusions };

  const different = plan.different.filter(isChosen);
  const sameCount = keys.filter(isChosen).length - absent.length - leaseEnded.length - different.length;
  return { absent, different, sameCount, leaseEnded, exclusions };
}

/** Resolves when the dialog closes: to true if the keys were written, and to false if it was cancelled. */
export async function confirmAndWrite(previewed: Preview): Promise<boolean> {
  const { verb, plan, deletions } = previewed;
  const hasWrites = plan.absent.length + plan.different.length > 0;
  const writer = new KeyWriter();
  let isDone = false;

  const summary = h("div", {});
  const exclusions = h("p", { class: "stale", role: "status" });
  const earliest = deletions[0]?.revision ?? 0;
  const initial = previewed.initial ?? { first: earliest, last: earliest };
  const choice = deletions.length > 0 ? new DeletionChoice(deletions, initial, showScope) : undefined;
  const overwriteBox = h("div", {});
  let scope: Scope;
  let overwrite: ReturnType<typeof overwriteChoice>;

  function showScope(): void {
    const previous = scope?.different;
    scope = scopeOf(previewed, choice);
    if (scope.different !== previous) {
      overwrite = overwriteChoice(scope.different);
      replace(overwriteBox, overwrite.element);
    }

    replace(
      summary,
      paragraphsOf(previewed, scope).map((text) => h("p", {}, text)),
    );
    replace(exclusions, scope.exclusions.join(" "));
  }

  showScope();
  await showDialog({
    title: hasWrites ? `${verb} these keys?` : `Nothing to ${verb.toLowerCase()}`,
    // The choice is first, so that it stays under the pointer when the summary changes its height.
    body: h("div", {}, choice?.element, summary, exclusions, overwriteBox),
    button: verb,
    isReady: () => scope.absent.length + overwrite.chosen().length > 0,
    submit: async (_, { signal, report }) => {
      const wanted = [...scope.absent, ...overwrite.chosen()];
      const progress = () => `${countText(writer.written.size)} of ${keysText(wanted.length)}`;
      const onBatch = () => {
        if (signal.aborted) throw new Error("cancelled");
        report(`Written ${progress()}…`);
      };

      await writer.write(wanted, onBatch).catch((error: unknown) => {
        const last = [...writer.written].at(-1);
        const extent = last === undefined ? "" : `, up to ${keyText(last)}`;
        const text = `Stopped after writing ${progress()}${extent}: ${errorText(error)}.`;
        if (hasReason(error, "noSpace"))
          throw new Error(`${text} ${noSpaceAdvice(previewed)}`, { cause: error });

        throw new Error(`${text} ${verb} again to write the rest.`, { cause: error });
      });
      isDone = true;
      reportResult(previewed, scope, writer);
    },
  });
  return isDone;
}

function noSpaceAdvice({ verb, revision = 0 }: WriteRequest): string {
  if (revision === 0) return `Clear the NOSPACE alarm in the Cluster view, then ${verb.toLowerCase()} again.`;

  const risk = '"Reclaim space" discards the history that holds these keys.';
  const first = `First export them: open their prefix as of revision ${revision}, and choose "Export".`;
  return `${risk} ${first} Then reclaim space, and import the file.`;
}

const deniedText = "Skipped, because you may not read and write them";

function paragraphsOf(previewed: Preview, scope: Scope): string[] {
  const { source, denied, leasedElsewhere = [], compacted = [], notes = [] } = previewed;
  const { absent, different, sameCount, leaseEnded } = scope;
  const counts = `${countText(absent.length)} new, ${countText(sameCount)} unchanged`;
  const created = absent.map(({ key }) => key);
  const leased = [...absent, ...different].filter(({ lease }) => lease !== 0n).map(({ key }) => key);
  return [
    `${source}: ${counts}, ${countText(different.length)} with a different value.`,
    ...listed("New", created),
    ...listed("Attached to a lease, and deleted when it expires", leased),
    ...listed("Skipped, because their lease has ended", leaseEnded),
    ...listed("Skipped, because a leased key is not copied to another name", leasedElsewhere),
    ...listed("Skipped, because their values have been compacted", compacted),
    ...listed(deniedText, denied),
    ...notes,
  ];
}

function absenceText(keys: readonly string[], when: string): string[] {
  if (keys.length === 0) return [];

  const predicate = keys.length === 1 ? `was deleted ${when}, and stays` : `were deleted ${when}, and stay`;
  return [`${keysText(keys.length)} ${predicate} absent (${namesText(keys, 2)}).`];
}

/** Returns a sentence about `keys`, unless there are none. */
const listed = (what: string, keys: readonly string[]): string[] =>
  keys.length === 0 ? [] : [`${what}: ${keysText(keys.length)} (${namesText(keys)}).`];

function reportResult(
  { verb, denied, leasedElsewhere = [] }: Preview,
  scope: Scope,
  writer: KeyWriter,
): void {
  const done = `${pastTense[verb]} ${keysText(writer.written.size)}.`;
  const keysWith = (reason: SkipReason) =>
    [...writer.skipped.keys()].filter((key) => writer.skipped.get(key) === reason);
  const skipped = [
    ...listed("Skipped, because they have changed since the preview", keysWith("changed")),
    ...listed("Skipped, because their lease has ended", [...scope.leaseEnded, ...keysWith("leaseEnded")]),
    ...listed("Skipped, because you may not write all keys of their lease", keysWith("leaseDenied")),
    ...listed("Skipped, because they need a larger --max-request-bytes", keysWith("tooLarge")),
    ...listed("Skipped, because they are leased", leasedElsewhere),
    ...listed(deniedText, denied),
    ...scope.exclusions,
  ];
  if (skipped.length === 0) notify(done);
  else notifyUntilClosed([done, ...skipped].join(" "));
}

/** Maximum number of keys that can be selected individually. */
const choicesMax = 200;

/** Creates the checkboxes that select which existing keys are overwritten. Initially none is. */
function overwriteChoice(different: readonly Write[]): { element: HTMLElement; chosen(): Write[] } {
  if (different.length === 0) return { element: h("div", {}), chosen: () => [] };

  const chosen = new Set<Write>();
  const all = h("input", { type: "checkbox" });
  const boxes = different.slice(0, choicesMax).map((write) => ({
    write,
    box: h("input", { type: "checkbox" }),
  }));
  const choose = (writes: readonly Write[], isChosen: boolean) => {
    for (const write of writes) {
      if (isChosen) chosen.add(write);
      else chosen.delete(write);
    }
    for (const { write, box } of boxes) box.checked = chosen.has(write);
    all.checked = chosen.size === different.length;
    all.indeterminate = chosen.size > 0 && !all.checked;
  };
  all.addEventListener("change", () => choose(different, all.checked));
  for (const { write, box } of boxes) box.addEventListener("change", () => choose([write], box.checked));

  const unlisted = different.length - boxes.length;
  const list = h(
    "div",
    { class: "choices scroll mono" },
    boxes.map(({ write, box }) => h("label", { class: "check" }, h("span", {}, keyText(write.key)), box)),
    unlisted > 0 && h("p", { class: "dim" }, `and ${countText(unlisted)} more`),
  );
  const label = h("span", {}, `Overwrite ${keysText(different.length)} with a different value`);
  return {
    element: h("div", {}, h("label", { class: "check" }, label, all), list),
    chosen: () => different.filter((write) => chosen.has(write)),
  };
}
