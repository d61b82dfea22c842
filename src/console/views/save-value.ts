/** Saves a value without silently replacing a change that the user has not seen. */
import { DetailedError, h, notify, userConfirms } from "../dom.ts";
import { putIfUnchanged, type Version } from "../store.ts";
import { drawDiff } from "./diff.ts";

/**
 * Writes `value` if the key is still at `base`, which is undefined for a new key. Otherwise shows how the stored value differs,
 * and offers to overwrite it.
 * @param lease A lease ID, or 0 for none. By default, the key keeps its lease.
 * @throws DetailedError with the diff if the user declines.
 */
export async function saveValue(
  key: string,
  value: string,
  base: Version | undefined,
  lease?: bigint,
): Promise<void> {
  for (let expected = base; ; ) {
    const conflict = await putIfUnchanged(key, value, expected?.modRevision ?? 0, lease ?? expected?.lease);
    if (conflict === undefined) return notify("Saved.");
    const { current } = conflict;
    const title = !current
      ? "The key was deleted"
      : expected
        ? "The key was changed"
        : "The key already exists";
    const pre = h("pre", { class: "diff", tabindex: "0" }, "Loading…");
    const body =
      current &&
      h(
        "section",
        { "aria-label": "Comparison" },
        h("small", {}, `− stored at revision ${current.modRevision}, + yours`),
        pre,
      );
    if (current) void drawDiff(pre, current.value, value, true);
    const text = current
      ? "Saving replaces the stored value with yours."
      : `Saving creates it again${lease !== undefined ? "" : ", without a lease"}.`;
    if (
      !(await userConfirms({
        title,
        text,
        ...(body && { body }),
        button: current ? "Overwrite" : "Create",
        cancel: "Go back",
      }))
    )
      throw new DetailedError(`not saved: ${title.toLowerCase()}`, body);
    expected = current;
  }
}
