/** The detail pane for one key: its value, actions and history. */
import { displayKey, fromText, textOf, toUrl } from "../bytes.ts";
import { checkBeforeSaving } from "../check-value.ts";
import { guessFormat, readEnvelope, toHex } from "../decode-value.ts";
import { action, h, messageOf, notify, replace, showDialog } from "../dom.ts";
import { valueField } from "../editor/value-field.ts";
import { factList } from "../facts.ts";
import { copyText } from "../files.ts";
import { deleteIfUnchanged, getKey, mayWrite, type Version } from "../store.ts";
import type { Shared } from "../view.ts";
import { fillHistory } from "./history.ts";
import { saveValue } from "./save-value.ts";
import { valuePane } from "./value-pane.ts";

interface Options extends Shared {
  /** Called when a key is created or deleted. */
  readonly onChanged: () => void;
}

export async function showKey(pane: HTMLElement, key: string, options: Options): Promise<void> {
  const reading = h("p", { class: "dim" }, "Loading…");
  replace(pane, reading);
  let version: Version | undefined;
  try {
    version = await getKey(key);
    // The pane has been replaced in the meantime.
    if (!reading.isConnected) return;
  } catch (error) {
    if (!reading.isConnected) return;
    replace(pane, heading(key), h("p", { class: "problem", role: "alert" }, messageOf(error)));
    return;
  }
  new KeyPane(pane, key, version, options);
}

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

class KeyPane {
  readonly #pane: HTMLElement;
  readonly #key: string;
  /** Undefined if the key does not currently exist. */
  readonly #version: Version | undefined;
  readonly #options: Options;
  readonly #canWrite: boolean;
  /** Holds the latest version, or one opened from the history. */
  readonly #shown = h("div", {});
  readonly #history = h("section", { "aria-label": "History" });

  constructor(pane: HTMLElement, key: string, version: Version | undefined, options: Options) {
    this.#pane = pane;
    this.#key = key;
    this.#version = version;
    this.#options = options;
    this.#canWrite = mayWrite(options.permissions, key);
    replace(pane, heading(key), this.#shown, this.#history);
    this.#showLatest();
  }

  #reload(): Promise<void> {
    return showKey(this.#pane, this.#key, this.#options);
  }

  #showLatest(): void {
    const version = this.#version;
    if (version) replace(this.#shown, factsOf(version), this.#buttons(), valuePane(this.#key, version.value));
    else replace(this.#shown, h("p", {}, "This key does not currently exist."), this.#buttons());
  }

  #buttons(): HTMLElement {
    const version = this.#version;
    const onOpen = (old: Version, time: string) => this.#open(old, time);
    const showHistory = () => fillHistory(this.#history, { key: this.#key, onOpen });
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
      h("button", { onclick: action(() => this.#reload()) }, "Reload"),
    );
  }

  #open(old: Version, time: string): void {
    const restore = action(async () => {
      await this.#save(old.value);
      await this.#reload();
    });
    const text = `Value at revision ${old.modRevision}${time === "" ? "" : `, ${time}`}.`;
    replace(
      this.#shown,
      h(
        "div",
        { class: "card old row wrap" },
        h("p", { class: "grow" }, text),
        this.#canWrite && h("button", { class: "primary", onclick: restore }, "Restore this version"),
        h("button", { onclick: () => this.#showLatest() }, "Show latest"),
      ),
      valuePane(this.#key, old.value),
    );
    this.#pane.scrollTo({ top: 0 });
  }

  #remove(): Promise<void> {
    return showDialog({
      title: "Delete this key?",
      text: displayKey(this.#key),
      button: "Delete",
      danger: true,
      submit: async () => {
        await deleteIfUnchanged(this.#key, this.#version!.modRevision);
        notify("Deleted.");
        await this.#reload();
        this.#options.onChanged();
      },
    });
  }

  async #edit(): Promise<void> {
    const value = this.#version?.value ?? "";
    if (isSafeToType(value)) await this.#editText(textOf(value) ?? "");
    else await this.#editBytes(value);
    await this.#reload();
  }

  async #editText(before: string): Promise<void> {
    const version = this.#version;
    return showDialog({
      title: version ? "Edit the value" : "Create the key",
      text: displayKey(this.#key),
      fields: [await valueField(before)],
      button: "Save",
      submit: async ({ value = "" }) => {
        await checkBeforeSaving(this.#key, value, version && before);
        await this.#save(fromText(value));
      },
    });
  }

  #editBytes(value: string): Promise<void> {
    return showDialog({
      title: "Edit the bytes",
      text: displayKey(this.#key),
      fields: [{ name: "hex", label: "Value (hexadecimal)", type: "textarea", value: toHex(value) }],
      button: "Save",
      submit: ({ hex = "" }) => this.#save(fromHex(hex)),
    });
  }

  async #save(value: string): Promise<void> {
    const version = this.#version;
    await saveValue(this.#key, value, version);
    if (!version) this.#options.onChanged();
  }
}

/** Whether the text editor preserves the value. It would corrupt binary data and normalize CRLF line endings. */
function isSafeToType(value: string): boolean {
  const isBinary = readEnvelope(value) !== undefined || ["protobuf", "hex"].includes(guessFormat(value));
  return !isBinary && !value.includes("\r");
}

function fromHex(text: string): string {
  const digits = text.replaceAll(/\s/g, "");
  if (!/^([0-9a-fA-F]{2})*$/.test(digits)) throw new Error("expected two hexadecimal digits per byte");
  return digits.replaceAll(/../g, (pair) => String.fromCharCode(Number.parseInt(pair, 16)));
}
