/** The dialog that previews an import, a copy or an undo, and then writes the keys. */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import { messageOf } from "../../lib/caught.ts";
import type { KeyAndValue } from "../../provision/file/key-list.ts";
import { displayKey } from "../bytes.ts";
import { deletionsOf, type PastKeys, type TimedDeletion } from "../deletions.ts";
import { h, notify, notifyUntilClosed, replace, showDialog } from "../dom.ts";
import { countText, keysText, namesText } from "../key-texts.ts";
import { explainCompacted } from "../past.ts";
import { KeyWriter, planWrites, type SkipReason, type Write, type WritePlan } from "../write-keys.ts";
import { DeletionChoice } from "./deletion-choice.ts";

const pastTense = { Import: "Imported", Copy: "Copied", Restore: "Restored" } as const;

export interface WriteRequest {
  readonly verb: keyof typeof pastTense;
  /** Where the keys come from. */
  readonly source: string;
  /** The past revision at which the keys were read. 0 or absent if they are not from the history. */
  readonly revision?: number;
  readonly keys: readonly KeyAndValue[];
  /** Leased keys that were left out of `keys`, because a copy would get another name. */
  readonly leasedElsewhere?: readonly string[];
  /** Set for an undo: where in the history `keys` were read. */
  readonly undoes?: readonly PastKeys[];
  /** The last revision of the mistake, if it is known. Default: the earliest deletion. */
  readonly upTo?: number | undefined;
  /** A further paragraph. */
  readonly remark?: string | undefined;
}

export interface Preview extends WriteRequest {
  readonly plan: WritePlan;
  /** When the plan's absent keys were deleted. Empty unless this is an undo. */
  readonly deletions: readonly TimedDeletion[];
}

export async function preview(request: WriteRequest): Promise<Preview> {
  const { keys, undoes } = request;
  const plan = await planWrites(keys);
  if (undoes === undefined) return { ...request, plan, deletions: [] };

  // Only now does the history have the deletion of every key that the plan found absent.
  const absent = plan.absent.map(({ key }) => key);
  const names = keys.map(({ key }) => key);
  const found = await deletionsOf(names, absent, undoes).catch((error: unknown) =>
    explainCompacted(error, absent[0]!),
  );
  return { ...request, plan, deletions: found.absent, upTo: request.upTo ?? found.firstRevision };
}

/** Resolves when the dialog closes: to true if the keys were written, and to false if it was cancelled. */
export async function confirmAndWrite(previewed: Preview): Promise<boolean> {
  const { verb, plan, deletions, remark, upTo } = previewed;
  const hasWrites = plan.absent.length + plan.different.length > 0;
  const overwrite = overwriteChoice(plan.different);
  const writer = new KeyWriter();
  let isDone = false;

  const summary = h("div", {});
  const later = h("p", { class: "stale", role: "status" });
  const choice = deletions.length > 0 ? new DeletionChoice(deletions, upTo!, showSummary) : undefined;

  function chosenAbsent(): Write[] {
    const laterKeys = new Set(choice?.laterKeys);
    return plan.absent.filter(({ key }) => !laterKeys.has(key));
  }

  function showSummary(): void {
    const paragraphs = paragraphsOf(previewed, chosenAbsent()).map((text) => h("p", {}, text));
    replace(summary, paragraphs);
    replace(later, laterText(choice?.laterKeys ?? []));
  }

  showSummary();
  await showDialog({
    title: hasWrites ? `${verb} these keys?` : `Nothing to ${verb.toLowerCase()}`,
    body: h("div", {}, summary, choice?.element, later, remark && h("p", {}, remark), overwrite.element),
    button: verb,
    submit: async (_, { signal, report }) => {
      const wanted = [...chosenAbsent(), ...overwrite.chosen()];
      const laterKeys = choice?.laterKeys.filter((key) => !writer.written.has(key)) ?? [];
      const progress = () => `${countText(writer.written.size)} of ${keysText(wanted.length)}`;
      const onBatch = () => {
        if (signal.aborted) throw new Error("cancelled");
        report(`Written ${progress()}…`);
      };

      await writer.write(wanted, onBatch).catch((error: unknown) => {
        const last = [...writer.written].at(-1);
        const extent = last === undefined ? "" : `, up to ${displayKey(last)}`;
        const text = `Stopped after writing ${progress()}${extent}: ${messageOf(error)}.`;
        if (hasReason(error, "noSpace"))
          throw new Error(`${text} ${noSpaceAdvice(previewed)}`, { cause: error });

        const doubt = signal.aborted ? "" : " The request that failed may have written more.";
        throw new Error(`${text}${doubt} ${verb} again to write the rest.`, { cause: error });
      });
      isDone = true;
      reportResult(previewed, writer, laterKeys);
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

function paragraphsOf({ source, plan, leasedElsewhere = [] }: Preview, absent: readonly Write[]): string[] {
  const { different, sameCount, leaseEnded } = plan;
  const counts = `${countText(absent.length)} new, ${countText(sameCount)} unchanged`;
  const created = absent.map(({ key }) => key);
  const leased = [...absent, ...different].filter(({ lease }) => lease !== 0n).map(({ key }) => key);
  return [
    `${source}: ${counts}, ${countText(different.length)} with a different value.`,
    ...listed("New", created),
    ...listed("Attached to a lease, and deleted when it expires", leased),
    ...listed("Skipped, because their lease has ended", leaseEnded),
    ...listed("Skipped, because a leased key is not copied to another name", leasedElsewhere),
  ];
}

function laterText(keys: readonly string[]): string[] {
  if (keys.length === 0) return [];

  const predicate = keys.length === 1 ? "was deleted later, and stays" : "were deleted later, and stay";
  return [`${keysText(keys.length)} ${predicate} absent (${namesText(keys, 2)}).`];
}

/** Returns a sentence about `keys`, unless there are none. */
const listed = (what: string, keys: readonly string[]): string[] =>
  keys.length === 0 ? [] : [`${what}: ${keysText(keys.length)} (${namesText(keys)}).`];

function reportResult(
  { verb, plan, leasedElsewhere = [] }: Preview,
  writer: KeyWriter,
  laterKeys: readonly string[],
): void {
  const done = `${pastTense[verb]} ${keysText(writer.written.size)}.`;
  const keysWith = (reason: SkipReason) =>
    [...writer.skipped.keys()].filter((key) => writer.skipped.get(key) === reason);
  const skipped = [
    ...listed("Skipped, because they have changed since the preview", keysWith("changed")),
    ...listed("Skipped, because their lease has ended", [...plan.leaseEnded, ...keysWith("leaseEnded")]),
    ...listed("Skipped, because you may not write all keys of their lease", keysWith("leaseDenied")),
    ...listed("Skipped, because they need a larger --max-request-bytes", keysWith("tooLarge")),
    ...listed("Skipped, because they are leased", leasedElsewhere),
    ...laterText(laterKeys),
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
    boxes.map(({ write, box }) => h("label", { class: "check" }, h("span", {}, displayKey(write.key)), box)),
    unlisted > 0 && h("p", { class: "dim" }, `and ${countText(unlisted)} more`),
  );
  const label = h("span", {}, `Overwrite ${keysText(different.length)} with a different value`);
  return {
    element: h("div", {}, h("label", { class: "check" }, label, all), list),
    chosen: () => different.filter((write) => chosen.has(write)),
  };
}
