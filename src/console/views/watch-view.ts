/** The Watch view, which shows events live. The watch continues while another view is shown. */
import { CompactedError } from "../../client/client-error.ts";
import { childController } from "../../client/waiting.ts";
import { hasReason } from "../../codec/errors/etcd-error.ts";
import { connection } from "../api.ts";
import { parseKey, prefixEnd } from "../bytes.ts";
import { h, patch, tableHead } from "../dom.ts";
import { errorText } from "../error-text.ts";
import { keyText } from "../key-texts.ts";
import { type KeysTarget, keysPath, parseKeysPath } from "../keys-link.ts";
import { whileVisible } from "../live.ts";
import { covers, mayAccess, type Permission, rangesIn, watch } from "../store.ts";
import type { View, ViewFactory } from "../view.ts";
import { EventRows, eventColumns, rowsMax } from "./event-rows.ts";

const views = new WeakMap<object, WatchView>();

export const watchView: ViewFactory = ({ permissions, visit, sessionEnded }) => {
  const view = views.get(visit) ?? new WatchView(permissions);
  views.set(visit, view);
  view.sessionEnded = sessionEnded;
  view.dropEndedDenial(permissions);
  return view;
};

/** Progress keeps a quiet watch ahead of compaction, so that it can resume after a pause without a gap. */
const progressIntervalMs = 1_000;

const plain = { spellcheck: "false", autocapitalize: "off" };

/** A watch that the user has started, and not stopped. */
interface Started {
  readonly target: KeysTarget;
  /** The revision at which it continues; 0 until a watch from now has been created. */
  next: number;
}

class WatchView implements View {
  readonly element: HTMLElement;
  sessionEnded: AbortSignal | undefined;
  readonly #prefix = h("input", { type: "text", placeholder: "all keys", ...plain });
  readonly #exact = h("input", { type: "checkbox" });
  readonly #from = h("input", { type: "number", min: "0", max: "999999999999999", placeholder: "now" });
  readonly #button = h("button", { class: "primary" }, "Watch");
  readonly #state = h("span", { class: "dim", role: "status" }, "Not watching.");
  readonly #omitted = h("p", { class: "stale" });
  readonly #rows = new EventRows();
  #started: Started | undefined;
  /** The target of the watch whose denial is shown. */
  #denied: KeysTarget | undefined;
  #stream: AbortController | undefined;
  #seen = 0;
  #hasGap = false;

  constructor(permissions: readonly Permission[] | undefined) {
    // A watch on all keys would be denied.
    const readable = permissions?.find(({ mayRead }) => mayRead);
    if (readable !== undefined && readable.key !== "\0") {
      this.#prefix.value = keyText(readable.key);
      this.#exact.checked = readable.rangeEnd === "";
    }

    const toggle = (event: Event): void => {
      event.preventDefault();
      if (this.#started) this.#stop();
      else this.#start(this.#typedTarget);
    };
    const form = h(
      "form",
      { class: "card row wrap", onsubmit: toggle },
      h("label", { class: "inline grow" }, h("span", {}, "Prefix"), this.#prefix),
      h("label", { class: "inline" }, h("span", {}, "From revision"), this.#from),
      h("label", { class: "check" }, this.#exact, h("span", {}, "this key only")),
      this.#button,
    );
    const table = h("table", { class: "events" }, tableHead(eventColumns), this.#rows.element);
    this.element = h(
      "div",
      { class: "page" },
      form,
      h("p", {}, this.#state),
      this.#omitted,
      h("div", { class: "card scroll" }, table),
    );
  }

  show(path: string): void {
    const target = parseKeysPath(path);
    const isStarted = this.#started !== undefined && keysPath(this.#started.target) === keysPath(target);
    if (path !== "" && !isStarted) this.#start(target);
    else if (this.#started && this.#stream?.signal.aborted) void this.#follow(this.#started);
    else this.#showForm();
  }

  leave(): void {}

  /** Removes the message about a denied watch if `permissions` allow that watch. */
  dropEndedDenial(permissions: readonly Permission[] | undefined): void {
    if (this.#denied === undefined) return;

    const { key, isPrefix } = this.#denied;
    const mayRead = isPrefix
      ? covers(rangesIn(key, permissions, "mayRead"), key)
      : mayAccess(permissions, key, "mayRead");
    if (mayRead) this.#state.textContent = "Not watching.";
  }

  get #typedTarget(): KeysTarget {
    const key = parseKey(this.#prefix.value);
    return { key, isPrefix: key === "" || !this.#exact.checked, revision: Number(this.#from.value) };
  }

  #stop(): void {
    this.#stream?.abort();
    this.#started = undefined;
    this.#showForm();
    this.#state.textContent = `Stopped after ${this.#eventsSeen}.`;
  }

  #start(target: KeysTarget): void {
    this.#started = { target, next: target.revision };
    this.#denied = undefined;
    this.#prefix.value = keyText(target.key);
    this.#exact.checked = !target.isPrefix;
    this.#from.value = target.revision > 0 ? String(target.revision) : "";

    this.#rows.clear();
    this.#seen = 0;
    this.#hasGap = false;
    this.#showOmitted();
    void this.#follow(this.#started);
  }

  /** While a watch runs, the form and the URL describe it. */
  #showForm(): void {
    const target = this.#started?.target;
    this.#button.textContent = target ? "Stop" : "Watch";
    this.#prefix.readOnly = this.#from.readOnly = this.#exact.disabled = target !== undefined;
    if (this.element.isConnected)
      history.replaceState(history.state, "", target ? `#/watch/${keysPath(target)}` : "#/watch");
  }

  async #follow(started: Started): Promise<void> {
    this.#stream?.abort();
    this.#stream = childController(this.sessionEnded);
    this.#showForm();
    this.#state.textContent = "Connecting…";

    const { key, isPrefix } = started.target;
    const range = { key, rangeEnd: isPrefix ? prefixEnd(key) : "" };
    const follow = async (visible: AbortSignal) => {
      const timer = setInterval(() => connection().watcher.requestProgress(), progressIntervalMs);
      visible.addEventListener("abort", () => clearInterval(timer));

      let connectedAt: number | undefined;
      for await (const { events, revision, next } of watch(range, started.next, visible)) {
        visible.throwIfAborted();
        started.next = next;
        connectedAt ??= revision;
        this.#seen += events.length;
        this.#rows.addEvents(events, connectedAt);
        this.#showOmitted();
        patch(this.#state, `Watching: ${this.#eventsSeen}, revision ${revision}.`);
      }
    };
    await whileVisible(this.#stream.signal, follow, (error) => this.#onError(error, started));
  }

  #onError(error: unknown, started: Started): void {
    if (hasReason(error, "permissionDenied")) {
      this.#stop();
      this.#denied = started.target;
      this.#state.textContent = "Permission denied. Watch a prefix that one of your roles may read.";
      return;
    }

    this.#state.textContent = `${errorText(error)}. Retrying…`;
    if (!(error instanceof CompactedError)) return;

    const { compactRevision } = error;
    this.#rows.addGap(
      compactRevision === undefined
        ? `Changes are missing here: ${error.message}.`
        : `Any changes of revisions ${started.next} to ${compactRevision - 1} are missing: they have been compacted.`,
    );
    started.next = compactRevision ?? 0;
    this.#hasGap = true;
    this.#showOmitted();
  }

  /** Names a gap too, because its row may be far down, or dropped. */
  #showOmitted(): void {
    const notes = [
      this.#seen > rowsMax && `Only the latest ${rowsMax} events are shown.`,
      this.#hasGap && "This watch has a gap.",
    ];
    patch(this.#omitted, notes.filter(Boolean).join(" ") || undefined);
  }

  get #eventsSeen(): string {
    return this.#seen === 1 ? "1 event" : `${this.#seen} events`;
  }
}
