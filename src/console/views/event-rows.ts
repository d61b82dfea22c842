/** The rows of the Watch view, latest first. */
import { h, replace } from "../dom.ts";
import { keyText } from "../key-texts.ts";
import { keysLink } from "../keys-link.ts";
import { timesOf, type Version } from "../store.ts";
import { clockTime, timeText } from "../times.ts";
import { preview } from "./history.ts";

/** Maximum number of events kept; the oldest are dropped. */
export const rowsMax = 500;

export const eventColumns = ["Time", "Revision", "Event", "Key", "Value"] as const;

interface Row {
  readonly event: Version;
  /** Undefined if the timestamp must be fetched from the server. */
  readonly time: string | undefined;
}

export class EventRows {
  readonly element = h("tbody", {});
  /** Rows to add in the next animation frame, oldest first. */
  #undrawn: Row[] = [];

  clear(): void {
    replace(this.element);
    this.#undrawn = [];
  }

  /** Events up to revision `connectedAt` are replayed history, so the current time does not apply to them. */
  addEvents(events: readonly Version[], connectedAt: number): void {
    if (events.length === 0) return;
    const now = clockTime(Date.now());
    const rows = events.slice(-rowsMax).map((event) => ({
      event,
      time: event.modRevision > connectedAt ? now : undefined,
    }));
    if (this.#undrawn.length === 0) requestAnimationFrame(() => this.#draw());
    this.#undrawn = [...this.#undrawn, ...rows].slice(-rowsMax);
  }

  addGap(text: string): void {
    this.#draw();
    this.element.prepend(
      h("tr", { class: "gap" }, h("td", { class: "stale", colspan: eventColumns.length }, text)),
    );
  }

  #draw(): void {
    const past = new Map<number, HTMLElement[]>();
    const drawn = this.#undrawn.reverse().map(({ event, time }) => {
      const cell = h("td", { class: "dim num" }, time);
      const { modRevision } = event;
      if (time === undefined) past.set(modRevision, [...(past.get(modRevision) ?? []), cell]);
      return rowOf(event, cell);
    });
    this.#undrawn = [];
    this.element.prepend(...drawn);

    const firstDropped = this.element.querySelectorAll("tr:not(.gap)")[rowsMax];
    while (firstDropped?.parentNode) this.element.lastChild!.remove();
    if (past.size > 0) void fillTimes(past);
  }
}

/** Fetches timestamps for replayed events. The cells stay empty if the request is denied or fails. */
async function fillTimes(cells: ReadonlyMap<number, readonly HTMLElement[]>): Promise<void> {
  const times = await timesOf([...cells.keys()]).catch(() => undefined);
  for (const [revision, some] of cells) {
    for (const cell of some) cell.textContent = timeText(times?.get(revision));
  }
}

function kindOf({ isDeleted, version }: Version): string {
  if (isDeleted) return "delete";
  return version === 1 ? "create" : "put";
}

function rowOf(event: Version, time: HTMLElement): HTMLElement {
  const kind = kindOf(event);
  return h(
    "tr",
    {},
    time,
    h("td", { class: "num" }, event.modRevision),
    h("td", {}, h("span", { class: `tag ${kind}` }, kind)),
    h("td", { class: "mono key" }, h("a", { href: keysLink({ key: event.key }) }, keyText(event.key))),
    h("td", { class: "mono clip" }, event.isDeleted ? "" : preview(event.value)),
  );
}
