/** Saves a value without silently replacing a change that the user has not seen. */
import { DetailedError, h, notify, userConfirms } from "../dom.ts";
import { putIfUnchanged, type Version } from "../store.ts";
import { drawDiff } from "./diff.ts";

/** Returns the lease ID to write, or 0 for none, given the version that the write replaces. */
export type LeaseFor = (stored: Version | undefined) => bigint | Promise<bigint>;

/**
 * Writes `value` if the key is still at `base`, which is undefined for a new key. Otherwise shows how the
 * stored value differs, and offers to overwrite it.
 * @param leaseFor By default, the key keeps its lease.
 * @throws DetailedError with the diff if the user declines.
 */
export async function saveValue(
  key: string,
  value: string,
  base: Version | undefined,
  leaseFor: LeaseFor = (stored) => stored?.lease ?? 0n,
): Promise<void> {
  let expected = base;
  for (;;) {
    const conflict = await putIfUnchanged(key, value, expected?.modRevision ?? 0, await leaseFor(expected));
    if (conflict === undefined) return notify("Saved.");

    const { current } = conflict;
    const question = current
      ? overwriteQuestion(current, value, expected === undefined)
      : recreateQuestion(await leaseFor(undefined));
    const isConfirmed = await userConfirms({ ...question, cancel: "Go back" });
    if (!isConfirmed) throw new DetailedError(`not saved: ${question.title.toLowerCase()}`, question.body);

    expected = current;
  }
}

interface Question {
  readonly title: string;
  readonly text: string;
  readonly body?: HTMLElement;
  readonly button: string;
}

function overwriteQuestion(stored: Version, value: string, isNewKey: boolean): Question {
  const diff = h("pre", { class: "diff", tabindex: "0" }, "Loading…");
  const legend = h("small", {}, `− stored at revision ${stored.modRevision}, + yours`);
  const body = h("section", { "aria-label": "Comparison" }, legend, diff);
  void drawDiff(diff, stored.value, value, true);

  return {
    title: isNewKey ? "The key already exists" : "The key was changed",
    text: "Saving replaces the stored value with yours.",
    body,
    button: "Overwrite",
  };
}

function recreateQuestion(lease: bigint): Question {
  return {
    title: "The key was deleted",
    text: lease === 0n ? "Saving creates it again, without a lease." : "Saving creates it again.",
    button: "Create",
  };
}
