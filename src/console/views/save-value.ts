/** Saves a value without silently replacing a change that the user has not seen. */
import { leaseText } from "../../client/text.ts";
import { DetailedError, h, notify, userConfirms } from "../dom.ts";
import { writeAndVerify } from "../outcome.ts";
import { getKey, putIfUnchanged, type Version } from "../store.ts";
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
    const lease = await leaseFor(expected);
    const conflict = await put(key, value, expected, lease);
    if (conflict === undefined) return notify("Saved.");

    const { current } = conflict;
    const question = current
      ? overwriteQuestion(current, value, await leaseFor(current), expected === undefined)
      : recreateQuestion(await leaseFor(undefined));
    const isConfirmed = await userConfirms({ ...question, cancel: "Go back" });
    if (!isConfirmed) throw new DetailedError(`not saved: ${question.title.toLowerCase()}`, question.body);

    expected = current;
  }
}

/** Like `putIfUnchanged`, but finds its own write if the response was lost, now or at an earlier try. */
async function put(key: string, value: string, expected: Version | undefined, lease: bigint) {
  const modRevision = expected?.modRevision ?? 0;
  const isOwn = (stored: Version | undefined) =>
    stored?.value === value && stored.lease === lease && stored.modRevision !== modRevision;

  let conflict: { readonly current: Version | undefined } | undefined;
  await writeAndVerify(
    async () => {
      conflict = await putIfUnchanged(key, value, modRevision, lease);
    },
    async () => isOwn(await getKey(key)),
  );
  return isOwn(conflict?.current) ? undefined : conflict;
}

interface Question {
  readonly title: string;
  readonly text: string;
  readonly body?: HTMLElement;
  readonly button: string;
}

function overwriteQuestion(stored: Version, value: string, lease: bigint, isNewKey: boolean): Question {
  const diff = h("pre", { class: "diff", tabindex: "0" }, "Loading…");
  const legend = h("small", {}, `− stored at revision ${stored.modRevision}, + yours`);
  const body = h("section", { "aria-label": "Comparison" }, legend, diff);
  void drawDiff(diff, stored.value, value, true);

  return {
    title: isNewKey ? "The key already exists" : "The key was changed",
    text: `Saving replaces the stored value with yours.${leaseEffect(stored.lease, lease)}`,
    body,
    button: "Overwrite",
  };
}

function leaseEffect(before: bigint, after: bigint): string {
  if (after === 0n) return "";
  if (before === after)
    return ` The key keeps its lease ${leaseText(after)}, and is deleted when that expires.`;

  const leaves = before === 0n ? "" : ` leaves its lease ${leaseText(before)}, and`;
  return ` The key${leaves} is attached to the lease ${leaseText(after)}.`;
}

function recreateQuestion(lease: bigint): Question {
  return {
    title: "The key was deleted",
    text: lease === 0n ? "Saving creates it again, without a lease." : "Saving creates it again.",
    button: "Create",
  };
}
