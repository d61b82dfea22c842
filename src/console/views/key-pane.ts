/** The detail pane for one key: its value, actions and history. It follows the key's changes. */
import { pause } from "../../client/waiting.ts";
import { messageOf } from "../../lib/caught.ts";
import { displayKey, fromText, textOf, toUrl } from "../bytes.ts";
import { checkBeforeSaving } from "../check-value.ts";
import { guessFormat, readEnvelope, toHex } from "../decode-value.ts";
import { action, h, notify, replace, showDialog } from "../dom.ts";
import { valueField } from "../editor/value-field.ts";
import { factList } from "../facts.ts";
import { copyText } from "../files.ts";
import { whileVisible } from "../live.ts";
import { deleteIfUnchanged, followKey, getKey, mayWrite, type Permission, type Version } from "../store.ts";
import { saveValue } from "./save-value.ts";
import { ValuePane } from "./value-pane.ts";

/** A key that changes faster is drawn at this interval. */
const drawMs = 250;

function heading(key: string): HTMLElement {
  const copy = () => copyText(displayKey(key));
  return h(
    "header",
    { class: "key-head" },
    h("a", { class: "back", href: "#/keys" }, "‹ Keys"),
    h("h2", { class: "mono" }, displayKey(key)),
    h("button", { class: "quiet", "aria-label": "Copy the key", onclick: copy }, "Copy"),
  );
}

function factsOf(version: Version): HTMLElement {
  const { lease } = version;
  const id = lease !== 0n && h("a", { href: "#/leases", class: "mono" }, lease.toString(16));
  return factList([
    { name: "Version", text: String(version.version) },
    { name: "Modified at", text: `revision ${version.modRevision}` },
    { name: "Created at", text: `revision ${version.createRevision}` },
    ...(id ? [{ name: "Lease", text: id }] : []),
  ]);
}

export class KeyPane {
  readonly #pane: HTMLElement;
  readonly #key: string;
  readonly #canWrite: boolean;
  readonly #closed = new AbortController();
  /**
   * Undefined if the key does not currently exist. An action applies to the version that was current when it
   * started.
   */
  #version: Version | undefined;
  #isLoaded = false;
  #isLive = false;
  /** Whether a version from the history is shown. */
  #showsOld = false;
  readonly #stale = h("p", { class: "stale", role: "status" });
  readonly #facts = h("div", {}, h("p", { class: "dim" }, "Loading…"));
  readonly #actions = h("div", {});
  readonly #value: ValuePane;
  readonly #history = h("section", { "aria-label": "History" });

  constructor(pane: HTMLElement, key: string, permissions: readonly Permission[] | undefined) {
    this.#pane = pane;
    this.#key = key;
    this.#canWrite = mayWrite(permissions, key);
    this.#value = new ValuePane(key);
    replace(pane, heading(key), this.#stale, this.#facts, this.#actions, this.#history);
    const onError = (error: unknown) =>
      this.#isLoaded
        ? replace(this.#stale, `This key may be out of date: ${messageOf(error)}`)
        : replace(this.#facts, h("p", { class: "problem", role: "alert" }, messageOf(error)));
    void whileVisible(this.#closed.signal, (visible) => this.#follow(visible), onError);
  }

  close(): void {
    this.#closed.abort();
  }

  async #follow(visible: AbortSignal): Promise<void> {
    // A plain read takes one round trip, and needs no leader.
    if (!this.#isLoaded) await this.#read();
    try {
      for await (const version of followKey(this.#key, visible)) {
        this.#isLive = true;
        replace(this.#stale);
        this.#update(version);
        await pause(drawMs, visible);
      }
    } finally {
      this.#isLive = false;
    }
  }

  async #read(): Promise<void> {
    const version = this.#isLive ? undefined : await getKey(this.#key);
    if (!this.#isLive) this.#update(version);
  }

  #update(version: Version | undefined): void {
    if (this.#isLoaded && version?.modRevision === this.#version?.modRevision) return;
    const keepsButtons = this.#isLoaded && Boolean(version) === Boolean(this.#version);
    this.#version = version;
    this.#isLoaded = true;
    if (!this.#showsOld) this.#showLatest(keepsButtons);
    if (this.#history.querySelector(".stale") === null)
      this.#history.firstChild?.after(
        h("p", { class: "stale" }, "The key has changed since this history was read."),
      );
  }

  #showLatest(keepsButtons = false): void {
    const version = this.#version;
    this.#showsOld = false;
    replace(this.#facts, version ? factsOf(version) : h("p", {}, "This key does not currently exist."));
    if (!keepsButtons) replace(this.#actions, this.#buttons(), version && this.#value.element);
    if (version) this.#value.show(version.value);
  }

  #buttons(): HTMLElement {
    const version = this.#version;
    const onOpen = (old: Version, time: string) => this.#open(old, time);
    const showHistory = async () => {
      const { fillHistory } = await import("./history.ts");
      await fillHistory(this.#history, { key: this.#key, onOpen });
    };
    return h(
      "div",
      { class: "row wrap" },
      this.#canWrite &&
        h("button", { class: "primary", onclick: action(() => this.#edit()) }, version ? "Edit" : "Put"),
      this.#canWrite &&
        version &&
        h("button", { class: "danger", onclick: action(() => this.#remove()) }, "Delete"),
      h("button", { onclick: action(showHistory) }, "History"),
      h("a", { class: "button", href: `#/watch/${toUrl(this.#key)}` }, "Watch"),
    );
  }

  #open(old: Version, time: string): void {
    const base = this.#version;
    const restore = action(async () => {
      await this.#save(old.value, base);
      this.#showLatest();
    });
    const text = `Value at revision ${old.modRevision}${time === "" ? "" : `, ${time}`}.`;
    this.#showsOld = true;
    replace(
      this.#facts,
      h(
        "div",
        { class: "card old row wrap" },
        h("p", { class: "grow" }, text),
        this.#canWrite && h("button", { class: "primary", onclick: restore }, "Restore this version"),
        h("button", { onclick: () => this.#showLatest() }, "Show latest"),
      ),
    );
    replace(this.#actions, this.#value.element);
    this.#value.show(old.value);
    this.#pane.scrollTo({ top: 0 });
  }

  #remove(): Promise<void> {
    const { modRevision } = this.#version!;
    return showDialog({
      title: "Delete this key?",
      text: displayKey(this.#key),
      button: "Delete",
      danger: true,
      submit: async () => {
        await deleteIfUnchanged(this.#key, modRevision);
        notify("Deleted.");
        this.#read().catch(() => {});
      },
    });
  }

  async #edit(): Promise<void> {
    const base = this.#version;
    const stored = base?.value ?? "";
    const dialog = { text: displayKey(this.#key), button: "Save" };
    if (!isSafeToType(stored)) {
      return showDialog({
        ...dialog,
        title: "Edit the bytes",
        fields: [{ name: "hex", label: "Value (hexadecimal)", type: "textarea", value: toHex(stored) }],
        submit: async ({ hex = "" }) => this.#save(fromHex(hex), base),
      });
    }
    const before = textOf(stored) ?? "";
    return showDialog({
      ...dialog,
      title: base ? "Edit the value" : "Create the key",
      fields: [await valueField(before)],
      submit: async ({ value = "" }) => {
        await checkBeforeSaving(this.#key, value, base && before);
        await this.#save(fromText(value), base);
      },
    });
  }

  async #save(value: string, base: Version | undefined): Promise<void> {
    await saveValue(this.#key, value, base);
    this.#read().catch(() => {});
  }
}

/**
 * Whether the text editor preserves the value. It would corrupt binary data and normalize CRLF line endings.
 */
function isSafeToType(value: string): boolean {
  const isBinary = readEnvelope(value) !== undefined || ["protobuf", "hex"].includes(guessFormat(value));
  return !isBinary && !value.includes("\r");
}

function fromHex(text: string): string {
  const digits = text.replaceAll(/\s/g, "");
  if (!/^([0-9a-fA-F]{2})*$/.test(digits)) throw new Error("expected two hexadecimal digits per byte");
  return digits.replaceAll(/../g, (pair) => String.fromCharCode(Number.parseInt(pair, 16)));
}
