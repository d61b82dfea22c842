/** Displays the differences between two values. */

import { h, replace } from "../dom.ts";
import { errorText } from "../error-text.ts";
import { comparison } from "../format-value.ts";

const signs = { same: " ", added: "+", removed: "−", folded: " " } as const;

const symbols: Readonly<Record<string, string>> = { "\t": "→", "\r": "␍" };

/** Two lines may differ only in the white space at their ends. */
function withVisibleEnd(line: string): string {
  const text = line.trimEnd();
  return text + [...line.slice(text.length)].map((space) => symbols[space] ?? "·").join("");
}

/** Replaces the content of `pre` with the diff, or with the reason that there is none. */
export async function drawDiff(
  pre: HTMLElement,
  before: string,
  after: string,
  showsManagedFields: boolean,
): Promise<void> {
  try {
    const { lineDiff } = await import("../line-diff.ts");
    const { texts, note } = await comparison([before, after], showsManagedFields);
    const lines = lineDiff(texts[0]!, texts[1]!).map(({ kind, text }) => {
      const isChanged = kind === "added" || kind === "removed";
      return h("span", { class: kind }, `${signs[kind]} ${isChanged ? withVisibleEnd(text) : text}\n`);
    });
    replace(pre, note && h("span", { class: "stale" }, note), lines);
  } catch (error) {
    replace(pre, h("span", { class: "problem" }, errorText(error)));
  }
}
