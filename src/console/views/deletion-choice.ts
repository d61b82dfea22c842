/** The part of an undo's preview that shows when the keys were deleted, and selects up to which revision. */
import type { TimedDeletion } from "../deletions.ts";
import { h } from "../dom.ts";
import { keysText, namesText } from "../key-texts.ts";
import { timeText } from "../times.ts";

/** The last row stands for all further deletions. The number field reaches each of them. */
const rowsMax = 200;
const namesPerRow = 2;

export class DeletionChoice {
  readonly element: HTMLElement;
  readonly #deletions: readonly TimedDeletion[];
  readonly #onChange: () => void;
  readonly #number = h("input", { type: "number", required: true, min: 0 });
  readonly #all = h("input", { type: "checkbox" });
  readonly #rows: { readonly first: number; readonly last: number; readonly box: HTMLInputElement }[] = [];
  #upTo: number;

  /** `deletions` are in order, and at least one. Those up to the revision `upTo` are selected at first. */
  constructor(deletions: readonly TimedDeletion[], upTo: number, onChange: () => void) {
    this.#deletions = deletions;
    this.#onChange = onChange;
    this.#upTo = upTo;

    const isSingle = deletions.length === 1 && deletions[0]!.revision <= upTo;
    this.element = isSingle ? h("p", {}, `Deleted at ${whenText(deletions)}.`) : this.#controls();
    this.#number.value = String(upTo);
    this.#showChoice();
  }

  /** The keys that were deleted after the selected revision. */
  get laterKeys(): string[] {
    return this.#deletions.filter(({ revision }) => revision > this.#upTo).flatMap(({ keys }) => keys);
  }

  #controls(): HTMLElement {
    const deletions = this.#deletions;
    const initial = this.#upTo;
    const latest = deletions.at(-1)!.revision;
    const select = (revision: number) => {
      this.#number.value = String(revision);
      this.#choose(revision);
    };

    this.#number.addEventListener("input", () => this.#choose(Number(this.#number.value)));
    // Enter would start the restore before the user has seen the effect of the number.
    this.#number.addEventListener("keydown", (event) => event.key === "Enter" && event.preventDefault());
    this.#all.addEventListener("change", () => select(this.#all.checked ? latest : initial));

    const rows = rowsOf(deletions).map((row) => {
      const [first, last] = [row[0]!.revision, row.at(-1)!.revision];
      const box = h("input", { type: "checkbox", onchange: () => select(box.checked ? last : first - 1) });
      this.#rows.push({ first, last, box });

      const keys = row.flatMap((deletion) => deletion.keys);
      const names = h("small", { class: "mono" }, namesText(keys, namesPerRow));
      return h(
        "label",
        { class: "check" },
        h("span", {}, `${keysText(keys.length)} at ${whenText(row)}`, names),
        box,
      );
    });

    const total = deletions.reduce((sum, { keys }) => sum + keys.length, 0);
    return h(
      "div",
      { class: "deletions", role: "group", "aria-label": "Deletions" },
      h("label", { class: "inline" }, h("span", {}, "Undo the deletions up to revision"), this.#number),
      h("label", { class: "check" }, h("span", {}, `All deletions (${keysText(total)})`), this.#all),
      h("div", { class: "choices scroll" }, rows),
    );
  }

  #choose(revision: number): void {
    this.#upTo = revision;
    this.#showChoice();
    this.#onChange();
  }

  #showChoice(): void {
    const all = {
      first: this.#deletions[0]!.revision,
      last: this.#deletions.at(-1)!.revision,
      box: this.#all,
    };
    for (const { first, last, box } of [all, ...this.#rows]) {
      box.checked = last <= this.#upTo;
      box.indeterminate = first <= this.#upTo && !box.checked;
    }
  }
}

/** Gives each revision a row if they are few. Otherwise, only the first has one, and then each second. */
function rowsOf(deletions: readonly TimedDeletion[]): TimedDeletion[][] {
  const rows: TimedDeletion[][] = [];
  for (const deletion of deletions) {
    const row = rows.at(-1);
    const isSameSecond = rows.length > 1 && row![0]!.time?.time_ms === deletion.time?.time_ms;
    const sharesRow = deletions.length > rowsMax && (isSameSecond || rows.length === rowsMax);
    if (sharesRow) row!.push(deletion);
    else rows.push([deletion]);
  }
  return rows;
}

/** As in "revisions 7 to 90, 14:05:03". */
function whenText(row: readonly TimedDeletion[]): string {
  const [first, last] = [row[0]!, row.at(-1)!];
  const revisions =
    first === last ? `revision ${first.revision}` : `revisions ${first.revision} to ${last.revision}`;
  const times = new Set([timeText(first.time), timeText(last.time)].filter(Boolean));
  return times.size === 0 ? revisions : `${revisions}, ${[...times].join(" to ")}`;
}
