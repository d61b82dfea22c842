/** Displays the differences between two values. */

import { messageOf } from "../../lib/caught.ts";
import { h, replace } from "../dom.ts";
import { comparableText } from "../format-value.ts";

const signs = { same: " ", added: "+", removed: "−", folded: " " } as const;

/** Replaces the content of `pre` with the diff, or with the reason that there is none. */
export async function drawDiff(
  pre: HTMLElement,
  before: string,
  after: string,
  showsManagedFields: boolean,
): Promise<void> {
  try {
    const { lineDiff } = await import("../line-diff.ts");
    const text = (value: string) => comparableText(value, showsManagedFields);
    const lines = lineDiff(await text(before), await text(after));
    replace(
      pre,
      lines.map(({ kind, text }) => h("span", { class: kind }, `${signs[kind]} ${text}\n`)),
    );
  } catch (error) {
    replace(pre, h("span", { class: "problem" }, messageOf(error)));
  }
}
