/** The Keys view: the key tree next to the detail pane. */

import { pause } from "../../client/waiting.ts";
import { parseKey, prefixEnd } from "../bytes.ts";
import { cluster } from "../cluster.ts";
import { action, h, notify, replace, withProgress } from "../dom.ts";
import { errorText } from "../error-text.ts";
import { countText, keyText } from "../key-texts.ts";
import { type KeysTarget, keysLink, parseKeysPath } from "../keys-link.ts";
import { followKeys, whileVisible } from "../live.ts";
import type { Selected } from "../selection.ts";
import { chooseSeparator, dirOf, parentOf, separator } from "../separator.ts";
import { mayWriteAny, type Permission } from "../store.ts";
import { KeyTree } from "../tree.ts";
import type { View, ViewFactory } from "../view.ts";
import type { KeyPane } from "./key-pane.ts";
import { PastControl } from "./past-control.ts";
import { PrefixPane } from "./prefix-pane.ts";

/** The tree is refreshed at most this often, and spends at most a fifth of the time on it. */
const refreshMs = 500;
/** A larger database is measured only on request: on a small device, a scan can slow writes for minutes. */
const smallStoreBytesMax = 32 * 1024 * 1024;

const plain = { spellcheck: "false", autocapitalize: "off" };

export const keysView: ViewFactory = ({ permissions }) => new KeysView(permissions);

class KeysView implements View {
  readonly element: HTMLElement;
  readonly #permissions: readonly Permission[] | undefined;
  readonly #pane = h("section", { class: "pane detail", "aria-label": "Key" });
  readonly #tree = new KeyTree({
    onOpen: (entry, isCollapsed) => this.#open(entry, isCollapsed),
    onCheck: () => this.#showSelection(),
  });
  readonly #search = h("input", {
    type: "search",
    placeholder: "Search keys by substring",
    "aria-label": "Key substring",
    ...plain,
  });
  readonly #inValues = h("input", { type: "checkbox", onchange: () => this.#part !== "" && this.#load() });
  readonly #separator = h("input", {
    type: "text",
    class: "separator mono",
    value: keyText(separator()),
    onchange: () => this.#setSeparator(),
    ...plain,
  });
  readonly #past: PastControl;
  readonly #found = h("p", { class: "dim found", role: "status" });
  readonly #tools = h("div", { class: "row wrap" });
  readonly #count = h("span", { class: "grow", role: "status" });
  readonly #export = h("button", { onclick: action(() => this.#exportSelected()) }, "Export");
  readonly #delete = h(
    "button",
    { class: "danger", onclick: action(() => this.#deleteSelected()) },
    "Delete",
  );
  /** What the URL specifies. Undefined until `show` is called. */
  #target: KeysTarget | undefined;
  /** The latest directory that the user has opened, or that of the displayed key. */
  #dir = "";
  /** The substring whose search results are listed; empty while the tree is shown. */
  #part = "";
  /** Why the list may be out of date: changes are not being followed, or could not be read. */
  readonly #stale = h("p", { class: "stale", role: "status" });
  readonly #unread = h("p", { class: "stale", role: "status" });
  readonly #left = new AbortController();
  #detail: KeyPane | PrefixPane | undefined;

  constructor(permissions: readonly Permission[] | undefined) {
    this.#permissions = permissions;
    const readable = permissions?.find(({ mayRead }) => mayRead)?.key ?? "";
    const showRevision = (revision: number) => {
      location.hash = keysLink({ ...this.#target, revision });
    };
    this.#past = new PastControl(readable, showRevision, () => this.#clear());

    const find = (event: Event) => {
      event.preventDefault();
      this.#load();
    };
    // Clearing the search field restores the tree.
    this.#search.addEventListener("input", () => this.#search.value === "" && this.#load());
    const showSizes = () => {
      location.hash = keysLink({ key: this.#dir, isPrefix: true, revision: this.#revision });
    };
    const sizes = h("button", { class: "phone-only", onclick: showSizes }, "Sizes");
    const side = h(
      "section",
      { class: "pane side", "aria-label": "Keys" },
      h("form", { class: "row", role: "search", onsubmit: find }, this.#search, h("button", {}, "Find")),
      h(
        "div",
        { class: "row wrap options" },
        h("label", { class: "check grow" }, this.#inValues, "Also in values"),
        h("label", { class: "check" }, "Separator", this.#separator),
      ),
      h("div", { class: "row options" }, this.#past.field, sizes),
      this.#tools,
      this.#found,
      this.#stale,
      this.#unread,
      h("div", { class: "scroll grow" }, this.#tree.element),
    );
    this.element = h("div", { class: "split" }, this.#past.note, side, this.#pane);
    this.#follow();
  }

  /** 0 for the present. */
  get #revision(): number {
    return this.#target?.revision ?? 0;
  }

  get #mayWrite(): boolean {
    return this.#revision === 0 && mayWriteAny(this.#permissions);
  }

  #follow(): void {
    const { signal } = this.#left;
    const warn = (where: HTMLElement) => (error: unknown) =>
      replace(where, `This list may be out of date: ${errorText(error)}`);
    const onChange = (key?: string) => {
      if (this.#revision > 0) return replace(this.#stale);

      this.#tree.markStale(key);
      const mayMatch =
        this.#inValues.checked || (key?.toLowerCase().includes(this.#part.toLowerCase()) ?? true);
      if (this.#part === "") this.#stale.textContent = "";
      else if (mayMatch) this.#stale.textContent = "Keys may have changed since this search.";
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
    const previous = this.#target;
    const target = parseKeysPath(path);
    const { key, isPrefix, revision } = target;
    this.#target = target;
    this.#dir = isPrefix ? key : dirOf(key);
    this.element.classList.toggle("has-detail", key !== "" || isPrefix);
    if (key !== "") document.title = `${keyText(key)} · etclite`;

    if (revision !== previous?.revision) {
      void this.#past.show(revision);
      this.#showTools();
      this.#load();
    }
    this.#tree.mark(key === "" ? undefined : { key, isDirectory: isPrefix });
    this.#showDetail(target);
  }

  /** Empties the tree and the pane, which would each repeat the error of a compacted revision. */
  #clear(): void {
    this.#tree.reset();
    this.#detail?.close();
    this.#detail = undefined;
    replace(this.#pane);
    replace(this.#unread);
  }

  #showDetail(target: KeysTarget): void {
    const { key, isPrefix, revision } = target;
    const permissions = this.#permissions;
    const isKey = key !== "" && !isPrefix;
    this.#detail?.close();
    this.#detail = undefined;
    this.#pane.ariaLabel = isKey ? "Key" : "Prefix";
    if (isKey) {
      void this.#showKey(target);
      return;
    }

    const isSmall = (cluster.own?.status?.dbSizeInUse ?? Number.POSITIVE_INFINITY) <= smallStoreBytesMax;
    const scansAtOnce = isSmall && this.#isPaneVisible;
    const onChange = () => this.#reload();
    this.#detail = new PrefixPane(this.#pane, { prefix: key, revision, permissions, scansAtOnce, onChange });
  }

  async #showKey(target: KeysTarget): Promise<void> {
    replace(this.#pane);
    const code = await import("./key-pane.ts").catch(() => undefined);
    if (target !== this.#target || this.#left.signal.aborted) return;

    const failure = "Cannot load this view. Reload the page once the member responds.";
    if (code === undefined) replace(this.#pane, h("p", { class: "problem", role: "alert" }, failure));
    else this.#detail = new code.KeyPane(this.#pane, target.key, target.revision, this.#permissions);
  }

  /** A phone shows either the tree or the pane. */
  get #isPaneVisible(): boolean {
    return this.#pane.offsetParent !== null;
  }

  #open({ key, isDirectory }: Selected, isCollapsed = false): void {
    const wouldHideTree = isDirectory && !this.#isPaneVisible;
    if (wouldHideTree) this.#dir = isCollapsed ? parentOf(key) : key;
    else location.hash = keysLink({ key, isPrefix: isDirectory, revision: this.#revision });
  }

  leave(): void {
    this.#left.abort();
    this.#tree.reset();
    this.#detail?.close();
  }

  #setSeparator(): void {
    chooseSeparator(parseKey(this.#separator.value));
    this.#separator.value = keyText(separator());
    this.#reload();
  }

  /** Reads the list and the sizes again. An open key follows its changes by itself. */
  #reload(): void {
    // An undo can outlive the view.
    if (this.#left.signal.aborted) return;

    this.#load();
    if (this.#detail instanceof PrefixPane) this.#showDetail(this.#target!);
  }

  #load(): void {
    const part = parseKey(this.#search.value);
    this.#part = part;
    this.#stale.textContent = "";
    const onProgress = (text: string) => {
      this.#found.textContent = text;
    };
    onProgress("");
    const revision = this.#revision;
    const search = { part, inValues: this.#inValues.checked, revision };
    const shown =
      part === ""
        ? this.#tree.show(this.#permissions, revision)
        : this.#tree.find(search, this.#permissions, onProgress);
    this.#showSelection();
    shown.catch((error: unknown) => {
      onProgress("");
      notify(errorText(error), "bad");
    });
  }

  #showTools(): void {
    this.#tree.isSelecting = false;
    const reload = () => this.#reload();
    const reloadAll = () => {
      reload();
      // The poll finds a change of the user's permissions.
      cluster.poll().catch(() => {});
    };
    const newKey = async () => (await import("./new-key.ts")).newKey(keyText(this.#dir), () => this.#load());
    const importKeys = async () => (await import("./bulk.ts")).importKeys(reload);

    replace(
      this.#tools,
      this.#mayWrite && h("button", { class: "primary", onclick: action(newKey) }, "New key"),
      h("button", { onclick: () => this.#select() }, "Select"),
      this.#mayWrite && h("button", { onclick: action(importKeys) }, "Import"),
      h("button", { onclick: reloadAll }, "Reload"),
    );
  }

  #select(): void {
    this.#tree.isSelecting = true;
    const toggleAll = action(() => withProgress((running) => this.#tree.toggleAll(running)));
    const all = h("button", { onclick: toggleAll }, "All");
    const done = h("button", { onclick: () => this.#showTools() }, "Done");
    replace(this.#tools, this.#count, all, this.#export, this.#mayWrite && this.#delete, done);
    this.#showSelection();
    all.focus();
  }

  #showSelection(): void {
    const length = this.#tree.selectedCount;
    this.#count.textContent = length === 0 ? "Select keys and directories" : `${countText(length)} selected`;
    this.#export.disabled = length === 0;
    this.#delete.disabled = length === 0;
  }

  async #exportSelected(): Promise<void> {
    const { exportSelected } = await import("./bulk.ts");
    return exportSelected(this.#tree.selected, this.#revision);
  }

  async #deleteSelected(): Promise<void> {
    const { deleteSelected } = await import("./delete-dialog.ts");
    return deleteSelected(this.#tree.selected, () => {
      this.#showTools();
      this.#reload();
    });
  }
}
