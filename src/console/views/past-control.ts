/** The field that sets the revision of the Keys view, and the note that the view shows the past. */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import { messageOf } from "../../lib/caught.ts";
import { h, replace } from "../dom.ts";
import { timesOf } from "../store.ts";
import { timeText } from "../times.ts";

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
      const revision = text === "" || text === "now" ? 0 : await resolvePast(text, this.#readable);
      if (lookup !== this.#lookups) return;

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
      error !== undefined && h("p", { class: "problem", role: "alert" }, messageOf(error)),
    );
  }
}
