/**
 * The key tree. A level is loaded when it is expanded, one page at a time; the next page loads when the end
 * scrolls into view. The browser lays out only the visible items (see style.css). Search results are shown as
 * a flat list. Loaded pages are read again when their keys change. In selection mode, each key and directory
 * has a checkbox.
 */

import { prefixEnd } from "./bytes.ts";
import { h, notify, type Running } from "./dom.ts";
import { errorText } from "./error-text.ts";
import { findKeys, type Search } from "./find.ts";
import { KeySelection } from "./key-selection.ts";
import { countText, keysText, keyText } from "./key-texts.ts";
import { type Entry, type LevelRange, nameOf, readLevel } from "./level.ts";
import type { Selected } from "./selection.ts";
import { entryOf } from "./separator.ts";
import type { Permission } from "./store.ts";
import { readTopLevel, type TopLevel, topLevelOf } from "./top-level.ts";

/** Entries loaded per page. */
const pageEntries = 200;

interface TreeRange extends Omit<LevelRange, "limit" | "revision"> {
  readonly depth: number;
  /**
   * The range is shown at the top level although it starts deeper in the tree, so its entries show their full
   * keys.
   */
  readonly isRoot?: boolean;
  /**
   * The range was skipped to reach a key. It does not load on scrolling, which would move that key out of
   * view.
   */
  readonly isGap?: boolean;
}

/** A loaded part of a level. */
interface Page {
  readonly list: HTMLElement;
  /** It ends where the next page starts. */
  range: TreeRange;
  /** The page's items are directly before this node. */
  readonly anchor: Comment;
  items: Map<string, HTMLElement>;
  /** The latest read. The reads of one page never overlap. */
  reading: Promise<unknown>;
  isStale: boolean;
}

/** Search results listed before the user must request more. */
const foundPerPage = 500;

/** Whether a tree item is `key` or a directory above it. */
function leadsTo(item: HTMLElement, key: string): boolean {
  const own = item.dataset["key"];
  return own !== undefined && (item.hasAttribute("aria-expanded") ? key.startsWith(own) : key === own);
}

const entryIn = (item: HTMLElement): Selected => ({
  key: item.dataset["key"]!,
  isDirectory: item.hasAttribute("aria-expanded"),
});

const contains = (range: TreeRange | undefined, key: string): boolean =>
  range !== undefined && key >= range.from && (range.end === "\0" || key < range.end);

/** Centers an item, unless it is already visible. */
function scrollToItem(item: Element | null): void {
  const frame = item?.closest(".scroll")?.getBoundingClientRect();
  if (!item || !frame) return;
  const { top, bottom } = item.getBoundingClientRect();
  if (top < frame.top || bottom > frame.bottom) item.scrollIntoView({ block: "center" });
}

interface TreeOptions {
  /** Called when the user opens a key, or expands or collapses a directory outside selection mode. */
  readonly onOpen: (entry: Selected, isCollapsed?: boolean) => void;
  /** Called when the selection may have changed. */
  readonly onCheck: () => void;
}

export class KeyTree {
  readonly element = h("ul", { class: "tree", role: "tree", "aria-label": "Keys" });
  readonly #options: TreeOptions;
  /** Aborts the current listing or search when another one starts. */
  #search = new AbortController();
  /** Loads the next page when the end of a page scrolls into view. */
  readonly #pageEndObserver = new IntersectionObserver((seen) => {
    for (const { isIntersecting, target } of seen) {
      if (isIntersecting) target.querySelector("button")?.click();
    }
  });

  /** The range that each "Show more" item stands for. */
  readonly #unloaded = new WeakMap<Element, TreeRange>();
  /** The page that is being loaded into each list. */
  readonly #loading = new WeakMap<Element, Promise<unknown>>();
  readonly #pages = new Set<Page>();
  readonly #empty = h("li", { class: "empty", role: "none" });
  /** The key or directory in the detail pane. */
  #marked: Selected | undefined;
  /** The directory that the user has expanded or collapsed since the last `mark`. */
  #clicked: string | undefined;
  /** The revision of the listed levels; 0 for the current one. */
  #revision = 0;
  readonly #selection = new KeySelection();
  /** Reads all entries of the present listing or search from the server. */
  #readAll: () => AsyncIterable<Selected[]> | Selected[][] = () => [];

  constructor(options: TreeOptions) {
    this.#options = options;
    this.element.addEventListener("keydown", (event) => this.#onKey(event));
  }

  /** What is selected, also in collapsed directories and outside the present list. */
  get selected(): Selected[] {
    return this.#selection.entries;
  }

  get selectedCount(): number {
    return this.#selection.size;
  }

  /** Shows or hides the checkboxes, and clears the selection. */
  set isSelecting(isSelecting: boolean) {
    this.element.classList.toggle("selecting", isSelecting);
    this.element.setAttribute("aria-multiselectable", String(isSelecting));
    this.#selection.replace([]);
    this.#showSelection();
  }

  get isSelecting(): boolean {
    return this.element.classList.contains("selecting");
  }

  /**
   * Selects the entire top level or search result, including what is not loaded. Clears the selection if all
   * of that is already selected.
   */
  async toggleAll({ report }: Running): Promise<void> {
    const { signal } = this.#search;
    const entries: Selected[] = [];
    for await (const some of this.#readAll()) {
      if (signal.aborted || !this.isSelecting) return;
      entries.push(...some);
      report(`Listed ${countText(entries.length)}…`);
    }

    const isAll = entries.every((entry) => this.#selection.has(entry));
    this.#selection.replace(isAll ? [] : entries);
    this.#showSelection();
  }

  #toggle(item: HTMLElement): void {
    const entry = entryIn(item);
    if (this.#selection.covers(entry) && !this.#selection.has(entry))
      notify("A ticked directory includes all of its keys. Untick it to select single ones.", "bad");

    this.#selection.toggle(entry);
    this.#showSelection();
  }

  #showSelection(): void {
    for (const item of this.element.querySelectorAll<HTMLElement>("[role=treeitem]")) this.#showCheck(item);
    this.#options.onCheck();
  }

  #showCheck(item: HTMLElement): void {
    const entry = entryIn(item);
    if (!this.isSelecting) item.ariaChecked = null;
    else if (this.#selection.covers(entry)) item.ariaChecked = "true";
    else item.ariaChecked = this.#selection.isPartial(entry) ? "mixed" : "false";
  }

  /** Lists the keys that match. `onProgress` receives status messages. */
  async find(
    query: Search,
    permissions: readonly Permission[] | undefined,
    onProgress: (text: string) => void,
  ): Promise<void> {
    const search = this.reset();
    this.#readAll = async function* () {
      for await (const { keys } of findKeys(query, permissions)) {
        yield keys.map((key) => ({ key, isDirectory: false }));
      }
    };

    const offer = this.#deletedKeyOffer(query.part);
    let hasExactMatch = false;
    let listed = 0;
    let scanned = 0;
    let wanted = foundPerPage;
    const count = () => keysText(listed);
    onProgress("Searching…");
    for await (const found of findKeys(query, permissions)) {
      if (search.aborted) return;
      scanned += found.lookedAt;
      listed += found.keys.length;
      this.element.append(
        ...found.keys.map((key) => this.#item({ key, isDirectory: false, count: 1 }, "", 1)),
      );
      hasExactMatch ||= found.keys.includes(query.part);
      if (hasExactMatch) offer.remove();
      else if (!offer.isConnected) this.element.prepend(offer);

      this.#makeFocusable();
      if (listed >= wanted) {
        wanted = listed + foundPerPage;
        onProgress(`${count()}, possibly more`);
        await this.#waitForMore(search);
        if (search.aborted) return;
      }
      onProgress(`${count()}, scanned ${scanned.toLocaleString("en")}…`);
    }
    if (search.aborted) return;
    onProgress(listed === 0 ? "No matching keys." : `${count()} found`);
  }

  /** Offers to open `key` directly, since a deleted key has a history but is not in the tree. */
  #deletedKeyOffer(key: string): HTMLElement {
    const open = () => this.#options.onOpen({ key, isDirectory: false });
    const button = h("button", { class: "quiet", onclick: open }, "Look up a deleted key with this name");
    return h("li", { class: "more", role: "none" }, button);
  }

  /** Resolves when the user requests more results or the search is aborted. */
  #waitForMore(search: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const more = h("li", { class: "more", role: "none" }, h("button", { class: "quiet" }, "Show more"));
      const end = () => {
        more.remove();
        resolve();
      };
      more.addEventListener("click", end);
      search.addEventListener("abort", end);
      this.element.append(more);
    });
  }

  /** Removes all items and aborts their listing. Returns the signal for the next listing. */
  reset(): AbortSignal {
    this.#search.abort();
    this.#search = new AbortController();
    this.element.replaceChildren();
    this.#pages.clear();
    return this.#search.signal;
  }

  #makeFocusable(): void {
    const first = this.element.querySelector<HTMLElement>("[role=treeitem]");
    if (first && !this.element.querySelector('[tabindex="0"]')) first.tabIndex = 0;
  }

  /** Shows all keys that the user may read, at `revision` (0 for the current one). */
  async show(permissions: readonly Permission[] | undefined, revision: number): Promise<void> {
    this.#revision = revision;
    const topLevel = topLevelOf(permissions);
    this.#readAll = () => readTopLevel(topLevel, revision);
    const listed = this.#listRoots(topLevel);
    this.#loading.set(this.element, listed);
    await Promise.all([listed, this.#reveal()]);
  }

  async #listRoots({ ranges, keys }: TopLevel): Promise<void> {
    const signal = this.reset();
    for (const range of ranges) {
      await this.#fill(this.element, { ...range, depth: 1, isRoot: true });
      if (signal.aborted) return;
    }
    for (const key of keys) this.element.append(this.#item({ key, isDirectory: false, count: 1 }, "", 1));

    const isDenied = ranges.length + keys.length === 0;
    this.#empty.textContent = isDenied ? "None of your roles has read permission." : "There are no keys yet.";
    this.element.append(this.#empty);
    this.#makeFocusable();

    // Expand a sole top-level directory, such as a "/" that prefixes all keys.
    const items = this.element.querySelectorAll<HTMLElement>("[role=treeitem]");
    if (items.length === 1) this.#expand(items[0]!);
  }

  /** Highlights the entry that is shown in the detail pane, and opens the tree at that entry. */
  mark(entry: Selected | undefined): void {
    // On a phone the tree was hidden while the entry was shown, so it could not scroll there.
    if (entry === undefined) scrollToItem(this.element.querySelector('[aria-selected="true"] > .node'));
    // A directory that the user has just collapsed stays so.
    const wasClicked = entry?.isDirectory === true && entry.key === this.#clicked;
    this.#clicked = undefined;
    this.#marked = entry;
    if (!wasClicked) this.#reveal().catch((error: unknown) => notify(errorText(error), "bad"));
    for (const item of this.element.querySelectorAll<HTMLElement>("[role=treeitem]")) {
      item.setAttribute("aria-selected", String(this.#isMarked(item)));
    }
  }

  #isMarked(item: HTMLElement): boolean {
    const marked = this.#marked;
    if (marked === undefined) return false;
    return item.dataset["key"] === marked.key && item.hasAttribute("aria-expanded") === marked.isDirectory;
  }

  /** Expands the marked entry and the directories above it. In a long level, it skips the pages before it. */
  async #reveal(): Promise<void> {
    const marked = this.#marked;
    if (marked === undefined) return;

    const { signal } = this.#search;
    let list: HTMLElement | null = this.element;
    while (list) {
      const loading = this.#loading.get(list);
      await loading;
      if (signal.aborted || marked !== this.#marked) return;

      const isLoadingAgain = loading !== this.#loading.get(list);
      if (!isLoadingAgain) list = this.#stepTowards(marked.key, list);
    }
  }

  /**
   * Takes one step from the loaded `list`. Returns the list to wait for next, or null if `key` is in view or
   * absent.
   */
  #stepTowards(key: string, list: HTMLElement): HTMLElement | null {
    const children = [...list.children] as HTMLElement[];
    const item = children.find((child) => leadsTo(child, key));

    if (item === undefined) {
      const more = children.find((child) => contains(this.#unloaded.get(child), key));
      if (more === undefined) return null;

      this.#skipTo(key, more, list);
      return list;
    }

    const isDirectory = item.hasAttribute("aria-expanded");
    this.#expand(item);
    if (isDirectory && !this.#isMarked(item)) return item.querySelector("ul");

    scrollToItem(item.querySelector(".node"));
    return null;
  }

  /** Opens `item` if it is a closed directory. */
  #expand(item: HTMLElement): void {
    const isClosed = item.getAttribute("aria-expanded") === "false";
    if (isClosed) this.#open(item, item.dataset["key"]!, Number(item.getAttribute("aria-level")));
  }

  /**
   * Loads the page that starts with the entry for `key`. The entries before it load when the user requests
   * them.
   */
  #skipTo(key: string, more: HTMLElement, list: HTMLElement): void {
    const range = this.#unloaded.get(more)!;
    const entry = entryOf(key, range.prefix);
    if (entry > range.from) {
      more.before(this.#moreItem(list, { ...range, end: entry, isGap: true }));
      this.#unloaded.set(more, { ...range, from: entry });
    }
    this.#more(more, list);
  }

  /** Loads one page and inserts it in place of `placeholder`, or else at the end of `list`. */
  async #fill(list: HTMLElement, range: TreeRange, placeholder?: Element): Promise<void> {
    const anchor = list.insertBefore(document.createComment(""), placeholder ?? null);
    const page: Page = { list, range, anchor, items: new Map(), reading: Promise.resolve(), isStale: false };
    this.#pages.add(page);
    try {
      await this.#read(page, false);
    } catch (error) {
      const problem = h("li", { class: "problem", role: "none" }, errorText(error));
      page.items.set("", problem);
      anchor.before(problem);
    }
    placeholder?.remove();
    // Counting the keys of directories takes longer, so it runs in the background, one page at a time.
    if (![...page.items.values()].some((item) => item.hasAttribute("aria-expanded"))) return;
    this.#counting = this.#counting.then(() => this.#read(page, true)).catch(() => {});
  }

  #counting: Promise<unknown> = Promise.resolve();

  /**
   * Reads a page and updates its items. Those that remain keep their focus, selection and expanded content.
   */
  #read(page: Page, isUpdate: boolean): Promise<void> {
    const read = page.reading.then(async () => {
      const { list, range, anchor } = page;
      if (!this.element.contains(anchor)) return;
      page.isStale = false;

      const limit = isUpdate ? 2 * pageEntries : pageEntries;
      const { entries, next } = await readLevel({ ...range, limit, revision: this.#revision }, isUpdate);
      const removed = this.#setItems(page, entries, isUpdate);
      // The entries from `next` on still exist, and have moved to the following page.
      const deleted = removed.filter(({ key }) => next === undefined || key < entryOf(next, range.prefix));
      for (const entry of deleted) this.#selection.remove(entry);
      if (next === undefined) return;

      // A directory must belong to one page, whichever keys it gets.
      const end = entryOf(next, range.prefix);
      page.range = { ...range, end };
      anchor.after(this.#moreItem(list, { ...range, from: end }));
    });
    page.reading = read.catch(() => {
      page.isStale = true;
    });
    return read;
  }

  /**
   * Reuses the page's items, and inserts each new one before its successor, so that no existing item moves.
   * Returns the entries that the page no longer has.
   */
  #setItems(page: Page, entries: readonly Entry[], hasCounts: boolean): Selected[] {
    const { range, anchor, items: unused } = page;
    const prefix = range.isRoot ? "" : range.prefix;
    page.items = new Map();

    let successor: ChildNode = anchor;
    for (const entry of entries.toReversed()) {
      let item = unused.get(entry.key);
      unused.delete(entry.key);
      if (item === undefined) {
        item = this.#item(entry, prefix, range.depth);
        successor.before(item);
      }

      if (hasCounts && entry.isDirectory) {
        item.querySelector(".count")!.textContent = entry.count.toLocaleString("en");
      }
      page.items.set(entry.key, item);
      successor = item;
    }

    for (const item of unused.values()) item.remove();
    return [...unused.values()].filter(({ role }) => role === "treeitem").map(entryIn);
  }

  /** Notes that `key` was created or deleted, or without a key, that any may have been. */
  markStale(key?: string): void {
    for (const page of this.#pages) page.isStale ||= key === undefined || contains(page.range, key);
  }

  /** Reads the stale pages again. Rejects if a read fails; that page stays stale. */
  async refresh(): Promise<void> {
    for (const page of [...this.#pages]) {
      if (!this.element.contains(page.anchor)) this.#pages.delete(page);
      if (!page.isStale) continue;
      await this.#read(page, true);
      this.#makeFocusable();
      if (this.isSelecting) this.#showSelection();
    }
  }

  #moreItem(list: HTMLElement, range: TreeRange): HTMLElement {
    const button = h("button", { class: "quiet" }, range.isGap ? "Show skipped keys" : "Show more");
    const more = h("li", { class: "more", role: "none", onclick: () => this.#more(more, list) }, button);
    this.#unloaded.set(more, range);
    if (!range.isGap) this.#pageEndObserver.observe(more);
    return more;
  }

  #more(more: Element, list: HTMLElement): void {
    const range = this.#unloaded.get(more);
    if (range === undefined) return;
    this.#unloaded.delete(more);
    this.#pageEndObserver.unobserve(more);
    this.#load(list, range, more);
  }

  #load(list: HTMLElement, range: TreeRange, placeholder?: Element): void {
    const filled = this.#fill(list, range, placeholder).catch((error: unknown) =>
      notify(errorText(error), "bad"),
    );
    this.#loading.set(list, Promise.all([this.#loading.get(list), filled]));
  }

  #item(entry: Entry, prefix: string, depth: number): HTMLElement {
    const name = keyText(nameOf(entry, prefix));
    const item = h("li", {
      role: "treeitem",
      tabindex: "-1",
      "aria-level": depth,
      "aria-label": name,
      "aria-expanded": entry.isDirectory ? "false" : undefined,
    });
    item.dataset["key"] = entry.key;
    this.#showCheck(item);
    item.setAttribute("aria-selected", String(this.#isMarked(item)));
    item.style.setProperty("--depth", String(depth));
    const row = h(
      "div",
      { class: "node", onclick: () => this.#activate(item, entry, depth) },
      h("span", { class: "box", "aria-hidden": "true", onclick: (event: Event) => this.#onBox(event, item) }),
      h("span", { class: entry.isDirectory ? "twist" : "leaf", "aria-hidden": "true" }),
      h("span", { class: "name" }, name),
      h("span", { class: "count" }),
    );
    item.append(row);
    return item;
  }

  #onBox(event: Event, item: HTMLElement): void {
    event.stopPropagation();
    this.#focus(item);
    this.#toggle(item);
  }

  #activate(item: HTMLElement, entry: Entry, depth: number): void {
    this.#focus(item);
    const expanded = item.getAttribute("aria-expanded");
    if (expanded === "true") this.#close(item);
    if (expanded === "false") this.#open(item, entry.key, depth);
    this.#clicked = entry.isDirectory ? entry.key : undefined;

    if (!this.isSelecting) this.#options.onOpen(entry, expanded === "true");
    else if (!entry.isDirectory) this.#toggle(item);
  }

  #open(item: HTMLElement, prefix: string, depth: number): void {
    item.setAttribute("aria-expanded", "true");
    const group = h("ul", { role: "group" });
    item.append(group);
    const range = { prefix, from: prefix, end: prefixEnd(prefix), depth: depth + 1 };
    this.#load(group, range);
  }

  #close(item: HTMLElement): void {
    item.setAttribute("aria-expanded", "false");
    item.querySelector("ul")?.remove();
  }

  #focus(item: HTMLElement): void {
    for (const other of this.element.querySelectorAll<HTMLElement>('[tabindex="0"]')) other.tabIndex = -1;
    item.tabIndex = 0;
    item.focus();
  }

  /** Keyboard handling as specified by the ARIA tree pattern. */
  #onKey(event: KeyboardEvent): void {
    const item = (event.target as HTMLElement).closest<HTMLElement>("[role=treeitem]");
    if (!item || event.target instanceof HTMLButtonElement) return;
    const items = [...this.element.querySelectorAll<HTMLElement>("[role=treeitem]")];
    const at = items.indexOf(item);
    const isOpen = item.getAttribute("aria-expanded") === "true";
    const row = item.querySelector<HTMLElement>(".node");
    const moves: Readonly<Record<string, () => void>> = {
      ArrowDown: () => items[at + 1] && this.#focus(items[at + 1]!),
      ArrowUp: () => items[at - 1] && this.#focus(items[at - 1]!),
      Home: () => items[0] && this.#focus(items[0]),
      End: () => this.#focus(items.at(-1)!),
      ArrowRight: () => {
        if (item.getAttribute("aria-expanded") === "false") row?.click();
        else if (isOpen && items[at + 1]) this.#focus(items[at + 1]!);
      },
      ArrowLeft: () => {
        const parent = item.parentElement?.closest<HTMLElement>("[role=treeitem]");
        if (isOpen) this.#close(item);
        else if (parent) this.#focus(parent);
      },
      Enter: () => row?.click(),
      " ": () => (this.isSelecting ? this.#toggle(item) : row?.click()),
    };
    const move = moves[event.key];
    if (!move) return;
    event.preventDefault();
    move();
  }
}
