/** The part of an undo's preview that shows when the keys were deleted, and selects a range of revisions. */
import { rowsOf } from "../deletion-rows.ts";
import type { TimedDeletion } from "../deletions.ts";
import { h } from "../dom.ts";
import { keysText, namesText } from "../key-texts.ts";
import { timeText } from "../times.ts";

const namesPerRow = 2;

/** Both revisions are included. The range is empty if `first` is the greater one. */
export interface Revisions {
  readonly first: number;
  readonly last: number;
}

const revisionsOf = (deletions: readonly TimedDeletion[]): Revisions => ({
  first: deletions[0]!.revision,
  last: deletions.at(-1)!.revision,
});

export class DeletionChoice {
  readonly element: HTMLElement;
  readonly #deletions: readonly TimedDeletion[];
  readonly #onChange: () => void;
  readonly #first = h("input", { type: "number", min: 0 });
  readonly #last = h("input", { type: "number", min: 0 });
  readonly #boxes = new Map<HTMLInputElement, Revisions>();
  #chosen: Revisions;

  /** `deletions` are in order, and at least one. */
  constructor(deletions: readonly TimedDeletion[], initial: Revisions, onChange: () => void) {
    this.#deletions = deletions;
    this.#onChange = onChange;
    this.#chosen = initial;

    const isSingle = deletions.length === 1 && this.#chosenDeletions.length === 1;
    this.element = isSingle ? h("p", {}, `Deleted at ${whenText(deletions)}.`) : this.#controls();
    this.#showNumbers();
    this.#showBoxes();
  }

  /** The keys of the deletions before and after the selected ones. */
  get excluded(): { readonly earlier: string[]; readonly later: string[] } {
    const { first, last } = this.#chosen;
    const { earlier = [], later = [] } = Object.groupBy(this.#deletions, ({ revision }) => {
      if (revision > last) return "later";
      return revision < first ? "earlier" : "chosen";
    });
    return { earlier: earlier.flatMap(({ keys }) => keys), later: later.flatMap(({ keys }) => keys) };
  }

  get isEmpty(): boolean {
    return this.#chosenDeletions.length === 0;
  }

  get #chosenDeletions(): TimedDeletion[] {
    const { first, last } = this.#chosen;
    return this.#deletions.filter(({ revision }) => first <= revision && revision <= last);
  }

  #controls(): HTMLElement {
    const deletions = this.#deletions;
    for (const input of [this.#first, this.#last]) {
      input.addEventListener("input", () =>
        this.#choose({ first: Number(this.#first.value), last: Number(this.#last.value) }),
      );
      // Enter would start the restore before the user has seen the effect of the number.
      input.addEventListener("keydown", (event) => event.key === "Enter" && event.preventDefault());
    }

    const [initial, whole] = [this.#chosen, revisionsOf(deletions)];
    const all = this.#box(whole, (isChecked) => (isChecked ? whole : initial));
    const total = deletions.reduce((sum, { keys }) => sum + keys.length, 0);
    const list = h(
      "div",
      { class: "choices scroll" },
      rowsOf(deletions).map((row) => this.#row(row)),
    );
    requestAnimationFrame(() => {
      const row = list.querySelector("label:has(:checked)") ?? list.lastElementChild;
      row?.scrollIntoView({ block: "nearest" });
    });

    return h(
      "div",
      { class: "deletions", role: "group", "aria-label": "Deletions" },
      h(
        "div",
        { class: "row" },
        h("label", { class: "grow" }, h("span", {}, "Undo from revision"), this.#first),
        h("label", { class: "grow" }, h("span", {}, "up to revision"), this.#last),
      ),
      h("label", { class: "check" }, h("span", {}, `All deletions (${keysText(total)})`), all),
      list,
    );
  }

  #row(row: readonly TimedDeletion[]): HTMLElement {
    const revisions = revisionsOf(row);
    const box = this.#box(revisions, (isChecked) =>
      isChecked ? this.#with(revisions) : this.#without(revisions),
    );
    const keys = row.flatMap((deletion) => deletion.keys);
    const names = h("small", { class: "mono" }, namesText(keys, namesPerRow));
    return h(
      "label",
      { class: "check" },
      h("span", {}, `${keysText(keys.length)} at ${whenText(row)}`, names),
      box,
    );
  }

  /** Creates the checkbox that shows whether `revisions` are selected. */
  #box(revisions: Revisions, choiceFor: (isChecked: boolean) => Revisions): HTMLInputElement {
    const box = h("input", { type: "checkbox" });
    box.addEventListener("change", () => {
      this.#choose(choiceFor(box.checked));
      this.#showNumbers();
    });
    this.#boxes.set(box, revisions);
    return box;
  }

  /** Extends the choice to a row, and so over all rows in between. */
  #with(row: Revisions): Revisions {
    if (this.isEmpty) return row;
    return { first: Math.min(this.#chosen.first, row.first), last: Math.max(this.#chosen.last, row.last) };
  }

  /** The earliest selected row is dropped alone, and any other with all later ones. */
  #without(row: Revisions): Revisions {
    const { first, last } = revisionsOf(this.#chosenDeletions);
    const isEarliestOfSeveral = row.first === first && row.last < last;
    return isEarliestOfSeveral ? { first: row.last + 1, last } : { first, last: row.first - 1 };
  }

  #choose(revisions: Revisions): void {
    this.#chosen = revisions;
    this.#showBoxes();
    this.#onChange();
  }

  #showNumbers(): void {
    this.#first.value = String(this.#chosen.first || "");
    this.#last.value = String(this.#chosen.last || "");
  }

  #showBoxes(): void {
    const chosen = this.#chosen;
    for (const [box, { first, last }] of this.#boxes) {
      box.checked = chosen.first <= first && last <= chosen.last;
      box.indeterminate = !box.checked && Math.max(first, chosen.first) <= Math.min(last, chosen.last);
    }
  }
}

/** As in "revisions 7 to 90, 14:05:03". */
function whenText(row: readonly TimedDeletion[]): string {
  const [first, last] = [row[0]!, row.at(-1)!];
  const revisions =
    first === last ? `revision ${first.revision}` : `revisions ${first.revision} to ${last.revision}`;
  const times = new Set([timeText(first.time), timeText(last.time)].filter(Boolean));
  const author = row.every(({ isOwn }) => isOwn) && "by you";
  return [revisions, [...times].join(" to "), author].filter(Boolean).join(", ");
}
