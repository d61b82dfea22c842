/** Compares two texts by line. Loaded on demand, with the `diff` package. */
import { diffArrays } from "diff";

export interface DiffLine {
  readonly kind: "same" | "added" | "removed" | "folded";
  readonly text: string;
}

/** Display limits: context lines around a change, characters per line, and total lines. */
const contextLines = 3;
const charactersMax = 2_000;
const linesMax = 2_000;
/** The equal characters that are shown before the difference in a long line. */
const contextCharacters = 80;

const folded = (count: number, what: string): DiffLine => ({
  kind: "folded",
  text: `… ${count} ${count === 1 ? "line" : "lines"} ${what}`,
});

/** Returns the changed lines and their context, and collapses the rest into counts. */
export function lineDiff(before: string, after: string): DiffLine[] {
  const [a, b] = [before.split("\n"), after.split("\n")];
  // The time is quadratic in the number of changes. More than can be displayed count as one replacement.
  const parts = diffArrays(a, b, { maxEditLength: linesMax }) ?? [
    { value: a, added: false, removed: true },
    { value: b, added: true, removed: false },
  ];

  const lines = parts.flatMap(({ value, ...change }, at) => {
    const kind = kindOf(change);
    const others = counterpartOf(parts, at);
    const all = value.map((text, line): DiffLine => ({ kind, text: excerpt(text, others[line]) }));
    if (kind !== "same") return all;

    // Unchanged lines stay visible only next to a change.
    const head = at === 0 ? 0 : contextLines;
    const tail = at === parts.length - 1 ? 0 : contextLines;
    const hidden = all.length - head - tail;
    return hidden > 0 ? all.toSpliced(head, hidden, folded(hidden, "unchanged")) : all;
  });

  if (lines.length <= linesMax) return lines;
  return [...lines.slice(0, linesMax), folded(lines.length - linesMax, "more")];
}

interface Part {
  readonly value: string[];
  readonly added: boolean;
  readonly removed: boolean;
}

/** Returns the lines that replace those of a part, or that they replace. */
function counterpartOf(parts: readonly Part[], at: number): string[] {
  const [before, part, after] = [parts[at - 1], parts[at]!, parts[at + 1]];
  if (part.removed && after?.added) return after.value;
  return part.added && before?.removed ? before.value : [];
}

/** Shortens a long line to the part where it starts to differ from `other`, and counts what is left out. */
function excerpt(text: string, other = ""): string {
  if (Math.max(text.length, other.length) <= charactersMax) return text;

  let same = 0;
  while (same < text.length && text[same] === other[same]) same++;

  const start = same < charactersMax - contextCharacters ? 0 : same - contextCharacters;
  const rest = text.length - start - charactersMax;
  const head = start > 0 ? `[${start} equal characters]…` : "";
  const tail = rest > 0 ? `…[${rest} more characters]` : "";
  return head + text.slice(start, start + charactersMax) + tail;
}

function kindOf({ added, removed }: { added: boolean; removed: boolean }): DiffLine["kind"] {
  if (added) return "added";
  return removed ? "removed" : "same";
}
