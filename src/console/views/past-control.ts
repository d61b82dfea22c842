/** The field that sets the revision of the Keys view, and the note that the view shows the past. */

import { hasReason } from "../../codec/errors/etcd-error.ts";
import { h, replace } from "../dom.ts";
import type { Doubt, Past } from "../past.ts";
import { readProblem } from "../read-problem.ts";
import { timesOf } from "../store.ts";
import { clockTime, timeText } from "../times.ts";
import { currentVisit, updateVisit } from "../visit.ts";

export class PastControl {
  readonly field: HTMLElement;
  readonly note = h("div", { class: "past", role: "status" });
  readonly #input = h("input", {
    type: "text",
    placeholder: "now, 10m, 14:05, revision",
    spellcheck: "false",
    autocapitalize: "off",
    enterkeyhint: "go",
  });
  readonly #readable: string;
  readonly #onChoose: (revision: number) => void;
  readonly #onCompacted: () => void;
  #revision = 0;
  /** That of the latest time that was entered, while the view shows one of its revisions. */
  #doubt = currentVisit().doubt;
  /** Identifies the latest lookup, which supersedes any earlier one. */
  #lookups = 0;

  /**
   * `readable` is any key that the user may read. `onChoose` receives 0 for the present. `onCompacted` is
   * called when the note reports that the view's revision has been compacted.
   */
  constructor(readable: string, onChoose: (revision: number) => void, onCompacted: () => void) {
    this.#readable = readable;
    this.#onChoose = onChoose;
    this.#onCompacted = onCompacted;
    const onsubmit = (event: Event) => {
      event.preventDefault();
      void this.#choose(this.#input.value.trim());
    };
    const label = h("label", { class: "inline" }, h("span", {}, "As of"), this.#input);
    this.field = h("form", { class: "grow", onsubmit }, label);
  }

  async #choose(text: string): Promise<void> {
    const lookup = ++this.#lookups;
    try {
      const { resolvePast } = await import("../past.ts");
      const isNow = text === "" || text === "now";
      const { revision, doubt }: Past = isNow ? { revision: 0 } : await resolvePast(text, this.#readable);
      if (lookup !== this.#lookups) return;

      const isTime = text !== String(revision);
      if (isTime) this.#doubt = doubt;

      if (revision === this.#revision) void this.show(revision);
      else this.#onChoose(revision);
    } catch (error) {
      if (lookup === this.#lookups) this.#draw("", error);
    }
  }

  /** Describes the revision that the view shows. */
  async show(revision: number): Promise<void> {
    const lookup = ++this.#lookups;
    this.#revision = revision;
    const isInDoubt = this.#doubt && this.#doubt.first <= revision && revision <= this.#doubt.last;
    if (!isInDoubt) this.#doubt = undefined;
    updateVisit({ doubt: this.#doubt });

    this.#input.value = revision === 0 ? "" : String(revision);
    this.#draw("");
    if (revision === 0) return;

    try {
      const { checkRevision } = await import("../past.ts");
      await checkRevision(revision, this.#readable);
      const time = timeText((await timesOf([revision])).get(revision));
      if (lookup === this.#lookups) this.#draw(time);
    } catch (error) {
      if (lookup !== this.#lookups) return;

      this.#draw("", error);
      const isCompacted = error instanceof Error && hasReason(error.cause, "compacted");
      if (isCompacted) this.#onCompacted();
    }
  }

  #draw(time: string, error?: unknown): void {
    const text = `Showing revision ${this.#revision}${time && `, written ${time}`}.`;
    const now = h("button", { class: "small", onclick: () => this.#onChoose(0) }, "Show now");
    replace(
      this.note,
      this.#revision > 0 && h("div", { class: "row" }, h("p", { class: "grow" }, text), now),
      this.#doubt && this.#warning(this.#doubt),
      error !== undefined && readProblem(error, () => this.show(this.#revision)),
    );
  }

  #warning({ timeMs, first, last }: Doubt): HTMLElement {
    const cause = `This member restarted or lagged after ${clockTime(timeMs)}, and may have missed writes.`;
    const effect = `At that time, the store was at a revision from ${first} to ${last}.`;
    const wayOut = "Enter one of them, or try that time in another member's console.";
    const offer = (revision: number) =>
      revision !== this.#revision &&
      h("button", { class: "small", onclick: () => this.#onChoose(revision) }, `Show revision ${revision}`);

    const text = h("p", { class: "stale grow", role: "alert" }, `${cause} ${effect} ${wayOut}`);
    return h("div", { class: "row wrap doubt" }, text, offer(first), offer(last));
  }
}
