/** The detail pane for one key: its value, actions and history. It follows the key's changes. */

import { pause } from "../../client/waiting.ts";
import { fromText, textOf, toUrl } from "../bytes.ts";
import { checkBeforeSaving } from "../check-value.ts";
import { guessFormat, readEnvelope, toHex } from "../decode-value.ts";
import { action, h, replace, showDialog } from "../dom.ts";
import { valueField } from "../editor/value-field.ts";
import { errorText } from "../error-text.ts";
import { copyText } from "../files.ts";
import { keyText } from "../key-texts.ts";
import { keysLink } from "../keys-link.ts";
import { decompress } from "../kubernetes/compression.ts";
import { readLease } from "../leases.ts";
import { whileVisible } from "../live.ts";
import { readProblem } from "../read-problem.ts";
import { followKey, getKey, mayAccess, mayListLeases, type Permission, type Version } from "../store.ts";
import type { KeyHistory } from "./history.ts";
import { keyFacts } from "./key-facts.ts";
import { type LeaseFor, saveValue } from "./save-value.ts";
import { ValuePane } from "./value-pane.ts";

/** A key that changes faster is drawn at this interval. */
const drawMs = 250;

function heading(key: string, revision: number): HTMLElement {
  const copy = () => copyText(textOf(key) ?? keyText(key));
  return h(
    "header",
    { class: "key-head" },
    h("a", { class: "back", href: keysLink({ revision }) }, "‹ Keys"),
    h("h2", { class: "mono" }, keyText(key)),
    h("button", { class: "quiet", "aria-label": "Copy the key", onclick: copy }, "Copy"),
  );
}

export class KeyPane {
  readonly #pane: HTMLElement;
  readonly #key: string;
  /** The revision whose version is shown first; 0 for the current one. */
  readonly #revision: number;
  readonly #canWrite: boolean;
  readonly #canListLeases: boolean;
  readonly #closed = new AbortController();
  /**
   * Undefined if the key does not currently exist. An action applies to the version that was current when it
   * started.
   */
  #version: Version | undefined;
  #isLoaded = false;
  #isLive = false;
  /** Whether a version from the history is shown. */
  #showsOld: boolean;
  readonly #stale = h("p", { class: "stale", role: "status" });
  readonly #facts = h("div", {}, h("p", { class: "dim" }, "Loading…"));
  readonly #actions = h("div", {});
  readonly #value: ValuePane;
  readonly #historySection = h("section", { "aria-label": "History" });
  #history: KeyHistory | undefined;

  constructor(
    pane: HTMLElement,
    key: string,
    revision: number,
    permissions: readonly Permission[] | undefined,
  ) {
    this.#pane = pane;
    this.#key = key;
    this.#revision = revision;
    this.#showsOld = revision > 0;
    this.#canWrite = mayAccess(permissions, key, "mayWrite");
    this.#canListLeases = mayListLeases(permissions);
    this.#value = new ValuePane(key);
    replace(pane, heading(key, revision), this.#stale, this.#facts, this.#actions, this.#historySection);
    const onError = (error: unknown) =>
      this.#isLoaded
        ? replace(this.#stale, `This key may be out of date: ${errorText(error)}`)
        : replace(this.#facts, h("p", { class: "problem", role: "alert" }, errorText(error)));
    void whileVisible(this.#closed.signal, (visible) => this.#follow(visible), onError);
  }

  close(): void {
    this.#closed.abort();
  }

  async #follow(visible: AbortSignal): Promise<void> {
    // A plain read takes one round trip, and needs no leader.
    if (!this.#isLoaded) {
      await this.#read();
      if (this.#revision > 0) await this.#openPast();
    }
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

  async #openPast(): Promise<void> {
    const [key, revision] = [this.#key, this.#revision];
    try {
      const { explainCompacted } = await import("../past.ts");
      const old = await getKey(key, revision).catch((error: unknown) => explainCompacted(error, key));
      if (old) this.#open(old, "");
      else this.#showOld(`This key did not exist at revision ${revision}.`);
    } catch (error) {
      this.#showOld(readProblem(error, () => this.#openPast()));
    }
  }

  #update(version: Version | undefined): void {
    if (this.#isLoaded && version?.modRevision === this.#version?.modRevision) return;
    const keepsButtons = this.#isLoaded && writeButtonOf(version) === writeButtonOf(this.#version);
    this.#version = version;
    this.#isLoaded = true;
    if (!this.#showsOld) this.#showLatest(keepsButtons);
    this.#history?.showStaleness();
  }

  #returnToPresent(): void {
    // The revision is that of the whole view, whose banner would otherwise stay above the present value.
    if (this.#revision === 0) this.#showLatest();
    else if (!this.#closed.signal.aborted) location.hash = keysLink({ key: this.#key });
  }

  #showLatest(keepsButtons = false): void {
    const version = this.#version;
    this.#showsOld = false;
    replace(
      this.#facts,
      version ? keyFacts(version, this.#canListLeases) : h("p", {}, "This key does not currently exist."),
    );
    if (!keepsButtons) replace(this.#actions, this.#buttons(), version && this.#value.element);
    if (version) this.#value.show(version.value);
  }

  #buttons(): HTMLElement {
    const version = this.#version;
    const write = this.#canWrite && writeButtonOf(version);
    return h(
      "div",
      { class: "row wrap" },
      write && h("button", { class: "primary", onclick: action(() => this.#edit()) }, write),
      this.#canWrite &&
        version &&
        h("button", { class: "danger", onclick: action(() => this.#remove()) }, "Delete"),
      h("button", { onclick: action(() => this.#showHistory()) }, "History"),
      h("a", { class: "button", href: `#/watch/${toUrl(this.#key)}` }, "Watch"),
    );
  }

  async #showHistory(): Promise<void> {
    const { KeyHistory } = await import("./history.ts");
    this.#history ??= new KeyHistory(this.#historySection, {
      key: this.#key,
      current: () => this.#version,
      onOpen: (old, time) => this.#open(old, time),
    });
    await this.#history.read();
  }

  #open(old: Version, time: string): void {
    const restore = action(async () => {
      // The pane follows the key without showing it, and a link to the past shows no later version at all.
      const latestSeen = this.#history ? this.#history.latest : old;
      await this.#save(old.value, latestSeen, (stored) => leaseToRestore(old, stored));
      this.#returnToPresent();
    });
    this.#showOld(
      `Value at revision ${old.modRevision}${time === "" ? "" : `, ${time}`}.`,
      this.#canWrite && h("button", { class: "primary", onclick: restore }, "Restore this version"),
    );
    replace(this.#actions, this.#value.element);
    this.#value.show(old.value);
    this.#pane.scrollTo({ top: 0 });
  }

  #showOld(text: string | HTMLElement, button?: HTMLElement | false): void {
    const latest = h("button", { onclick: () => this.#returnToPresent() }, "Show latest");
    this.#showsOld = true;
    replace(
      this.#facts,
      h(
        "div",
        { class: "card old row wrap" },
        typeof text === "string" ? h("p", {}, text) : text,
        button,
        latest,
      ),
    );
  }

  async #remove(): Promise<void> {
    const version = this.#version!;
    const { deleteKey } = await import("./delete-dialog.ts");
    return deleteKey(version, () => this.#showOwnChange());
  }

  async #edit(): Promise<void> {
    const base = this.#version;
    const stored = base?.value ?? "";
    const dialog = { text: keyText(this.#key), button: "Save" };
    const lineEnd = lineEndOf(stored);
    if (lineEnd === undefined) {
      return showDialog({
        ...dialog,
        title: "Edit the bytes",
        fields: [{ name: "hex", label: "Value (hexadecimal)", type: "textarea", value: toHex(stored) }],
        submit: async ({ hex = "" }) => this.#save(fromHex(hex), base),
      });
    }
    const before = (textOf(stored) ?? "").replaceAll(lineEnd, "\n");
    return showDialog({
      ...dialog,
      title: base ? "Edit the value" : "Create the key",
      fields: [await valueField(before)],
      submit: async ({ value = "" }) => {
        await checkBeforeSaving(this.#key, value, base && before);
        await this.#save(fromText(value.replaceAll("\n", lineEnd)), base);
      },
    });
  }

  async #save(value: string, base: Version | undefined, leaseFor?: LeaseFor): Promise<void> {
    await saveValue(this.#key, value, base, leaseFor);
    this.#showOwnChange();
  }

  #showOwnChange(): void {
    // An undo can outlive the pane.
    if (this.#closed.signal.aborted) return;

    this.#read().catch(() => {});
    void this.#history?.read();
  }
}

/**
 * Kubernetes objects in protobuf have no button: `kubectl edit` validates a change, and a hex editor does
 * not.
 */
function writeButtonOf(version: Version | undefined): "Put" | "Edit" | undefined {
  if (version === undefined) return "Put";
  return readEnvelope(decompress(version.value).content) ? undefined : "Edit";
}

/**
 * A key that has a lease keeps it. Any other gets the lease of the restored version.
 * @throws Error if that lease has ended, because the key would become permanent.
 */
async function leaseToRestore(old: Version, stored: Version | undefined): Promise<bigint> {
  if (stored?.lease) return stored.lease;
  if (old.lease === 0n || (await readLease(old.lease))) return old.lease;

  const wayOut = `To store the value without a lease, copy it and use ${stored ? "Edit" : "Put"}.`;
  throw new Error(
    `Not restored: the lease of this version has ended, so the key would never expire. ${wayOut}`,
  );
}

/**
 * Returns the line ending of a text, which the editor shows as LF. Undefined if the editor would not preserve
 * the value, because it is binary or has mixed line endings.
 */
function lineEndOf(value: string): "\n" | "\r\n" | undefined {
  if (["protobuf", "hex"].includes(guessFormat(value)) || readEnvelope(value)) return undefined;
  if (!value.includes("\r")) return "\n";
  return /[\r\n]/.test(value.replaceAll("\r\n", "")) ? undefined : "\r\n";
}

function fromHex(text: string): string {
  const digits = text.replaceAll(/\s/g, "");
  if (!/^([0-9a-fA-F]{2})*$/.test(digits)) throw new Error("expected two hexadecimal digits per byte");
  return digits.replaceAll(/../g, (pair) => String.fromCharCode(Number.parseInt(pair, 16)));
}
