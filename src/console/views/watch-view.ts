/** The Watch view, which shows events live. */
import { CompactedError } from "../../client/client-error.ts";
import { hasReason } from "../../codec/errors/etcd-error.ts";
import { messageOf } from "../../lib/caught.ts";
import { displayKey, fromUrl, parseKey, prefixEnd, toUrl } from "../bytes.ts";
import { h, replace, tableHead } from "../dom.ts";
import { whileVisible } from "../live.ts";
import { type Permission, timesOf, type Version, watch } from "../store.ts";
import { clockTime, timeText } from "../times.ts";
import type { View, ViewFactory } from "../view.ts";
import { preview } from "./history.ts";

/** Maximum number of rows kept; the oldest are dropped. */
const rowsMax = 500;

export const watchView: ViewFactory = ({ permissions }) => new WatchView(permissions);

const plain = { spellcheck: "false", autocapitalize: "off" };

class WatchView implements View {
  readonly element: HTMLElement;
  readonly #prefix = h("input", { type: "text", placeholder: "all keys", ...plain });
  readonly #exact = h("input", { type: "checkbox" });
  readonly #from = h("input", { type: "number", min: "0", placeholder: "now" });
  readonly #button = h("button", { class: "primary" }, "Watch");
  readonly #state = h("span", { class: "dim", role: "status" }, "Not watching.");
  readonly #body = h("tbody", {});
  #controller: AbortController | undefined;
  #seen = 0;
  /** Rows to add in the next animation frame, oldest first. */
  #undrawn: Row[] = [];

  constructor(permissions: readonly Permission[] | undefined) {
    // A watch on all keys would be denied.
    const readable = permissions?.find(({ mayRead }) => mayRead);
    if (readable !== undefined && readable.key !== "\0") {
      this.#prefix.value = displayKey(readable.key);
      this.#exact.checked = readable.rangeEnd === "";
    }

    const toggle = (event: Event): void => {
      event.preventDefault();
      if (this.#controller) this.#stop();
      else void this.#start();
    };
    const form = h(
      "form",
      { class: "card row wrap", onsubmit: toggle },
      h("label", { class: "inline grow" }, h("span", {}, "Prefix"), this.#prefix),
      h("label", { class: "inline" }, h("span", {}, "From revision"), this.#from),
      h("label", { class: "check" }, this.#exact, h("span", {}, "this key only")),
      this.#button,
    );
    const table = h(
      "table",
      { class: "events" },
      tableHead(["Time", "Revision", "Event", "Key", "Value"]),
      this.#body,
    );
    this.element = h(
      "div",
      { class: "page" },
      form,
      h("p", {}, this.#state),
      h("div", { class: "card scroll" }, table),
    );
  }

  show(path: string): void {
    if (path === "") return;
    this.#prefix.value = displayKey(fromUrl(path));
    this.#exact.checked = true;
    this.#stop();
    void this.#start();
  }

  leave(): void {
    this.#controller?.abort();
  }

  #stop(): void {
    this.#controller?.abort();
    this.#controller = undefined;
    this.#button.textContent = "Watch";
    this.#state.textContent = `Stopped after ${this.#eventsSeen}.`;
  }

  async #start(): Promise<void> {
    const controller = new AbortController();
    const { signal } = controller;
    this.#controller = controller;
    this.#button.textContent = "Stop";
    replace(this.#body);
    this.#undrawn = [];
    this.#seen = 0;
    this.#state.textContent = "Connecting…";
    const key = parseKey(this.#prefix.value);
    const range = { key, rangeEnd: this.#exact.checked ? "" : prefixEnd(key) };
    let from = Number(this.#from.value || 0);
    const follow = async (visible: AbortSignal) => {
      let connectedAt: number | undefined;
      for await (const { events, revision, next } of watch(range, from, visible)) {
        from = next;
        connectedAt ??= revision;
        this.#add(events, connectedAt);
        this.#state.textContent = `Watching: ${this.#eventsSeen}, revision ${revision}.`;
      }
    };
    await whileVisible(signal, follow, (error) => {
      if (hasReason(error, "permissionDenied")) {
        this.#stop();
        this.#state.textContent = "Permission denied. Watch a prefix that one of your roles may read.";
        return;
      }

      if (error instanceof CompactedError) from = error.compactRevision ?? 0;
      this.#state.textContent = `${messageOf(error)}. Retrying…`;
    });
  }

  get #eventsSeen(): string {
    return this.#seen === 1 ? "1 event" : `${this.#seen} events`;
  }

  /**
   * Adds rows for `events`. Events up to revision `connectedAt` are replayed history, so the current time
   * does not apply to them.
   */
  #add(events: readonly Version[], connectedAt: number): void {
    this.#seen += events.length;
    if (events.length === 0) return;
    const now = clockTime(Date.now());
    const rows = events.slice(-rowsMax).map((event) => ({
      event,
      time: event.modRevision > connectedAt ? now : undefined,
    }));
    if (this.#undrawn.length === 0) requestAnimationFrame(() => this.#draw());
    this.#undrawn = [...this.#undrawn, ...rows].slice(-rowsMax);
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
    for (const old of [...this.#body.children].slice(rowsMax - drawn.length)) old.remove();
    this.#body.prepend(...drawn);
    if (past.size > 0) void fillTimes(past);
  }
}

interface Row {
  readonly event: Version;
  /** Undefined if the timestamp must be fetched from the server. */
  readonly time: string | undefined;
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
    h("td", { class: "mono key" }, h("a", { href: `#/keys/${toUrl(event.key)}` }, displayKey(event.key))),
    h("td", { class: "mono clip" }, event.isDeleted ? "" : preview(event.value)),
  );
}
