/** A key's history: its versions with timestamps, a diff of any two, and a way to restore each. */
import type { RevisionTime } from "../../codec/gen/plain.ts";
import { textOf } from "../bytes.ts";
import { guessFormat, objectTitle } from "../decode-value.ts";
import { h, replace, tableHead } from "../dom.ts";
import { hasManagedFields } from "../format-value.ts";
import { decompress } from "../kubernetes/compression.ts";
import { type Author, authorsOf, historyOf, timesOf, type Version } from "../store.ts";
import { clockTime, timeText } from "../times.ts";
import { drawDiff } from "./diff.ts";
import { managedFieldsOption } from "./value-pane.ts";

/** Maximum number of versions listed. */
const versionsMax = 200;
const previewCharactersMax = 200;

interface HistoryOptions {
  readonly key: string;
  /** Called when the user opens a version. `time` is its formatted timestamp. */
  readonly onOpen: (version: Version, time: string) => void;
}

export async function fillHistory(section: HTMLElement, options: HistoryOptions): Promise<void> {
  const { key, onOpen } = options;
  const reading = h("p", { class: "dim" }, "Loading…");
  replace(section, h("h3", {}, "History"), reading);
  const all = await historyOf(key, (count) => {
    reading.textContent = `Loading… ${count} versions`;
  });
  const versions = all.slice(0, versionsMax);
  const revisions = versions.map(({ modRevision }) => modRevision);
  const [times, authors] = await Promise.all([
    timesOf(revisions).catch(() => new Map<number, RevisionTime>()),
    authorsOf(revisions).catch(() => new Map<number, Author>()),
  ]);
  const comparison = h("div", {});
  const chosen = new Set<Version>(versions.slice(0, 2));
  const compare = (onDrawn = () => {}) => replace(comparison, comparisonOf([...chosen], onDrawn));
  const boxes = new Map<Version, HTMLInputElement>();
  const choose = (version: Version, box: HTMLInputElement) => {
    if (!box.checked) chosen.delete(version);
    else {
      chosen.add(version);
      // At most two can be selected, so deselect the one chosen first.
      const [oldest] = chosen;
      if (chosen.size > 2 && oldest) {
        chosen.delete(oldest);
        boxes.get(oldest)!.checked = false;
      }
    }
    compare(() => comparison.firstElementChild?.firstElementChild?.scrollIntoView({ block: "nearest" }));
  };
  const rows = versions.map((version) => {
    const { modRevision, isDeleted } = version;
    const box = h("input", {
      type: "checkbox",
      checked: chosen.has(version),
      "aria-label": `Compare revision ${modRevision}`,
    });
    boxes.set(version, box);
    box.addEventListener("change", () => choose(version, box));
    const author = authors.get(modRevision);
    const time = author ? clockTime(author.timeMs) : timeText(times.get(modRevision));
    const open = h(
      "button",
      { class: "small", "aria-label": `Open revision ${modRevision}`, onclick: () => onOpen(version, time) },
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
  const head = tableHead(["Compare", "Time", "Revision", "Value", ""]);
  replace(
    section,
    h("h3", {}, "History"),
    all.length > versionsMax && h("p", {}, `The latest ${versionsMax} of ${all.length} versions:`),
    h("div", { class: "versions scroll" }, h("table", { class: "history" }, head, h("tbody", {}, rows))),
    comparison,
  );
  const scroll = () => section.scrollIntoView({ block: "nearest" });
  compare(scroll);
  scroll();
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
