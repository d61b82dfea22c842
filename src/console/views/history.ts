/** A key's history: its versions with timestamps, a diff of any two, and a way to restore each. */
import type { RevisionTime } from "../../codec/gen/plain.ts";
import { textOf } from "../bytes.ts";
import { guessFormat, objectTitle } from "../decode-value.ts";
import { action, h, replace, tableHead } from "../dom.ts";
import { hasManagedFields } from "../format-value.ts";
import { countText } from "../key-texts.ts";
import { decompress } from "../kubernetes/compression.ts";
import { readProblem } from "../read-problem.ts";
import { type Author, authorsOf, historyOf, timesOf, type Version } from "../store.ts";
import { clockTime, timeText } from "../times.ts";
import { drawDiff } from "./diff.ts";
import { managedFieldsOption } from "./value-pane.ts";

/** Versions listed at first, and for each "Show more". */
const pageVersions = 200;
const previewCharactersMax = 200;

interface HistoryOptions {
  readonly key: string;
  /** Returns the key's current version; undefined if it does not exist. */
  readonly current: () => Version | undefined;
  /** Called when the user opens a version. `time` is its formatted timestamp. */
  readonly onOpen: (version: Version, time: string) => void;
}

/** The list does not follow the key, because its rows would move under the pointer. */
export class KeyHistory {
  readonly #section: HTMLElement;
  readonly #options: HistoryOptions;
  readonly #stale = h(
    "div",
    { class: "row wrap" },
    h("p", { class: "stale grow" }, "The key has changed since this history was read."),
    h("button", { class: "small", onclick: action(() => this.read()) }, "Refresh"),
  );
  readonly #comparison = h("div", {});
  /** Latest first. */
  #versions: readonly Version[] = [];
  /** The two versions that are compared, each with its checkbox, in the order of their choice. */
  readonly #chosen = new Map<Version, HTMLInputElement>();
  /** Identifies the latest call of `read`, which supersedes the earlier ones. */
  #reads = 0;

  constructor(section: HTMLElement, options: HistoryOptions) {
    this.#section = section;
    this.#options = options;
  }

  /** The key as the first row shows it; undefined if it is deleted there. */
  get latest(): Version | undefined {
    const [first] = this.#versions;
    return first?.isDeleted ? undefined : first;
  }

  /** Reads and lists the versions. A failure is shown in their place. */
  async read(): Promise<void> {
    const read = ++this.#reads;
    const reading = h("p", { class: "dim" }, "Loading…");
    replace(this.#section, h("h3", {}, "History"), reading);
    try {
      const versions = await historyOf(this.#options.key, (count) => {
        reading.textContent = `Loading… ${count} versions`;
      });
      const rows = await this.#rowsOf(versions.slice(0, pageVersions));
      if (read === this.#reads) this.#draw(versions, rows);
    } catch (error) {
      reading.replaceWith(readProblem(error, () => this.read()));
    }
  }

  /** Call when the key has changed. */
  showStaleness(): void {
    const [listed, current] = [this.latest, this.#options.current()];
    const isStale = current
      ? current.modRevision > (this.#versions[0]?.modRevision ?? 0)
      : listed !== undefined;
    if (!isStale) this.#stale.remove();
    else if (this.#comparison.isConnected && !this.#stale.isConnected)
      this.#section.firstChild!.after(this.#stale);
  }

  #draw(versions: readonly Version[], rows: readonly HTMLElement[]): void {
    this.#versions = versions;
    const body = h("tbody", {}, rows);
    const count = h("p", { class: "dim grow" });
    const showCount = () => {
      count.textContent = `The latest ${countText(body.rows.length)} of ${countText(versions.length)} versions.`;
      if (body.rows.length === versions.length) more.remove();
    };
    const showMore = action(async () => {
      body.append(...(await this.#rowsOf(versions.slice(body.rows.length, body.rows.length + pageVersions))));
      showCount();
    });
    const more = h(
      "div",
      { class: "row" },
      count,
      h("button", { class: "small", onclick: showMore }, "Show more"),
    );

    const head = tableHead(["Compare", "Time", "Revision", "Value", ""]);
    const list = h("div", { class: "versions scroll" }, h("table", { class: "history" }, head, body));
    replace(this.#section, h("h3", {}, "History"), list, more, this.#comparison);
    showCount();
    this.showStaleness();

    this.#chosen.clear();
    for (const [at, row] of rows.slice(0, 2).entries()) {
      const box = row.querySelector("input")!;
      box.checked = true;
      this.#chosen.set(versions[at]!, box);
    }
    const scroll = () => this.#section.scrollIntoView({ block: "nearest" });
    this.#compare(scroll);
    scroll();
  }

  async #rowsOf(versions: readonly Version[]): Promise<HTMLElement[]> {
    const revisions = versions.map(({ modRevision }) => modRevision);
    const [times, authors] = await Promise.all([
      timesOf(revisions).catch(() => new Map<number, RevisionTime>()),
      authorsOf(revisions).catch(() => new Map<number, Author>()),
    ]);

    return versions.map((version) => {
      const { modRevision, isDeleted } = version;
      const box = h("input", { type: "checkbox", "aria-label": `Compare revision ${modRevision}` });
      box.addEventListener("change", () => this.#choose(version, box));
      const author = authors.get(modRevision);
      const time = author ? clockTime(author.timeMs) : timeText(times.get(modRevision));
      const onclick = () => this.#options.onOpen(version, time);
      const open = h(
        "button",
        { class: "small", "aria-label": `Open revision ${modRevision}`, onclick },
        "Open",
      );
      return h(
        "tr",
        {},
        h("td", {}, box),
        h("td", { class: "num" }, time, author && h("small", {}, author.name)),
        h("td", { class: "num" }, modRevision),
        h("td", { class: "mono clip" }, isDeleted ? h("em", {}, "deleted") : preview(version.value)),
        h("td", {}, !isDeleted && open),
      );
    });
  }

  #choose(version: Version, box: HTMLInputElement): void {
    if (box.checked) this.#chosen.set(version, box);
    else this.#chosen.delete(version);

    // At most two can be selected, so deselect the one chosen first.
    for (const [earlier, earlierBox] of [...this.#chosen].slice(0, -2)) {
      this.#chosen.delete(earlier);
      earlierBox.checked = false;
    }
    this.#compare(() => this.#comparison.querySelector("h3")?.scrollIntoView({ block: "nearest" }));
  }

  #compare(onDrawn: () => void): void {
    replace(this.#comparison, comparisonOf([...this.#chosen.keys()], onDrawn));
  }
}

export function preview(value: string): string {
  const { content } = decompress(value);
  const text = objectTitle(content) ?? textOf(content);
  if (text === undefined) return `${value.length} bytes`;
  return text.length > previewCharactersMax ? `${text.slice(0, previewCharactersMax)}…` : text;
}

function comparisonOf(chosen: readonly Version[], onDrawn: () => void): HTMLElement {
  const [before, after] = [...chosen].sort((a, b) => a.modRevision - b.modRevision);
  if (!before || !after) return h("p", { class: "dim" }, "Choose two revisions to compare them.");
  const diff = h("pre", { class: "diff", tabindex: "0" }, "Loading…");
  const draw = () => drawDiff(diff, before.value, after.value, managed.box.checked);
  const managed = managedFieldsOption(() => void draw());
  void draw().then(onDrawn);
  return h(
    "section",
    { "aria-label": "Comparison" },
    h("h3", {}, `Revision ${before.modRevision} to ${after.modRevision}`),
    diff,
    chosen
      .map(({ value }) => decompress(value))
      .some(({ content }) => hasManagedFields(content) && guessFormat(content) === "kubernetes") &&
      managed.element,
  );
}
