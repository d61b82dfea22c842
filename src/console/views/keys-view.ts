/** The Keys view: the key tree next to the detail pane. */
import { pause } from "../../client/waiting.ts";
import { messageOf } from "../../lib/caught.ts";
import { displayKey, fromUrl, parseKey, prefixEnd, toUrl } from "../bytes.ts";
import { action, h, notify, replace } from "../dom.ts";
import { followKeys, whileVisible } from "../live.ts";
import type { Permission } from "../store.ts";
import { KeyTree } from "../tree.ts";
import type { View, ViewFactory } from "../view.ts";
import { KeyPane } from "./key-pane.ts";

/** The tree is refreshed at most this often, and spends at most a fifth of the time on it. */
const refreshMs = 500;

export const keysView: ViewFactory = ({ permissions }) => new KeysView(permissions);

class KeysView implements View {
  readonly element: HTMLElement;
  readonly #permissions: readonly Permission[] | undefined;
  readonly #pane = h("section", { class: "pane detail", "aria-label": "Key" });
  readonly #tree = new KeyTree({
    onOpen: (key) => {
      location.hash = `#/keys/${toUrl(key)}`;
    },
    onCheck: () => this.#showSelection(),
  });
  readonly #search = h("input", {
    type: "search",
    placeholder: "Search keys by substring",
    "aria-label": "Key substring",
    spellcheck: "false",
    autocapitalize: "off",
  });
  readonly #found = h("p", { class: "dim found", role: "status" });
  readonly #tools = h("div", { class: "row wrap" });
  readonly #count = h("span", { class: "grow", role: "status" });
  readonly #export = h("button", { onclick: action(() => this.#exportSelected()) }, "Export");
  readonly #delete = h(
    "button",
    { class: "danger", onclick: action(() => this.#deleteSelected()) },
    "Delete",
  );
  /** The directory of the displayed key, used as the default prefix for a new key. */
  #dir = "";
  /** The substring whose search results are listed; empty while the tree is shown. */
  #part = "";
  /** Why the list may be out of date: changes are not being followed, or could not be read. */
  readonly #stale = h("p", { class: "stale", role: "status" });
  readonly #unread = h("p", { class: "stale", role: "status" });
  readonly #left = new AbortController();
  #key: KeyPane | undefined;

  constructor(permissions: readonly Permission[] | undefined) {
    this.#permissions = permissions;
    const find = (event: Event) => {
      event.preventDefault();
      this.#load();
    };
    // Clearing the search field restores the tree.
    this.#search.addEventListener("input", () => this.#search.value === "" && this.#load());
    const side = h(
      "section",
      { class: "pane side", "aria-label": "Keys" },
      h("form", { class: "row", role: "search", onsubmit: find }, this.#search, h("button", {}, "Find")),
      this.#tools,
      this.#found,
      this.#stale,
      this.#unread,
      h("div", { class: "scroll grow" }, this.#tree.element),
    );
    this.element = h("div", { class: "split" }, side, this.#pane);
    this.#showTools();
    this.#load();
    this.#follow();
  }

  #follow(): void {
    const { signal } = this.#left;
    const warn = (where: HTMLElement) => (error: unknown) =>
      replace(where, `This list may be out of date: ${messageOf(error)}`);
    const onChange = (key?: string) => {
      this.#tree.markStale(key);
      if (this.#part === "") this.#stale.textContent = "";
      else if (key?.toLowerCase().includes(this.#part.toLowerCase()) ?? true)
        this.#stale.textContent = "Keys may have changed since this search.";
    };
    const readable = this.#permissions?.filter(({ mayRead, rangeEnd }) => mayRead && rangeEnd !== "");
    followKeys(readable ?? [{ key: "", rangeEnd: prefixEnd("") }], signal, onChange, warn(this.#stale));
    const refresh = async (visible: AbortSignal) => {
      while (!visible.aborted) {
        const startedMs = performance.now();
        await this.#tree.refresh();
        replace(this.#unread);
        await pause(Math.max(refreshMs, 4 * (performance.now() - startedMs)), visible);
      }
    };
    void whileVisible(signal, refresh, warn(this.#unread));
  }

  show(path: string): void {
    this.#key?.close();
    const key = path === "" ? undefined : fromUrl(path);
    this.element.classList.toggle("has-detail", key !== undefined);
    this.#tree.mark(key);
    this.#dir = displayKey(key?.slice(0, key.lastIndexOf("/") + 1) ?? "");
    if (key === undefined) {
      const text = "Select a key to see its value, history and lease.";
      replace(this.#pane, h("p", { class: "placeholder" }, text));
      return;
    }
    document.title = `${displayKey(key)} · etclite`;
    this.#key = new KeyPane(this.#pane, key, this.#permissions);
  }

  leave(): void {
    this.#left.abort();
    this.#key?.close();
  }

  #load(): void {
    const part = parseKey(this.#search.value);
    this.#part = part;
    this.#stale.textContent = "";
    const onProgress = (text: string) => {
      this.#found.textContent = text;
    };
    onProgress("");
    const shown =
      part === "" ? this.#tree.show(this.#permissions) : this.#tree.find(part, this.#permissions, onProgress);
    this.#showSelection();
    shown.catch((error: unknown) => {
      onProgress("");
      notify(messageOf(error), "bad");
    });
  }

  #showTools(): void {
    this.#tree.isSelecting = false;
    const reload = () => this.#load();
    const newKey = async () => (await import("./new-key.ts")).newKey(this.#dir, reload);
    const importKeys = async () => (await import("./bulk.ts")).importKeys(reload);
    replace(
      this.#tools,
      h("button", { class: "primary", onclick: action(newKey) }, "New key"),
      h("button", { onclick: () => this.#select() }, "Select"),
      h("button", { onclick: action(importKeys) }, "Import"),
      h("button", { onclick: reload }, "Reload"),
    );
  }

  #select(): void {
    this.#tree.isSelecting = true;
    const all = h("button", { onclick: () => this.#tree.toggleAll() }, "All");
    const done = h("button", { onclick: () => this.#showTools() }, "Done");
    replace(this.#tools, this.#count, all, this.#export, this.#delete, done);
    this.#showSelection();
    all.focus();
  }

  #showSelection(): void {
    const { length } = this.#tree.selected;
    this.#count.textContent = length === 0 ? "Select keys and directories" : `${length} selected`;
    this.#export.disabled = length === 0;
    this.#delete.disabled = length === 0;
  }

  async #exportSelected(): Promise<void> {
    const { exportSelected } = await import("./bulk.ts");
    return exportSelected(this.#tree.selected);
  }

  async #deleteSelected(): Promise<void> {
    const { deleteSelected } = await import("./bulk.ts");
    return deleteSelected(this.#tree.selected, () => {
      this.#showTools();
      this.#load();
    });
  }
}
