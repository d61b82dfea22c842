/** Displays a value as text, JSON, Kubernetes YAML, a protobuf field tree or hex. */

import { fromBinaryKey } from "../../lib/binary-key.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { textOf } from "../bytes.ts";
import { type Format, formatsOf, guessFormat } from "../decode-value.ts";
import { h, replace } from "../dom.ts";
import { errorText } from "../error-text.ts";
import { copyText, download } from "../files.ts";
import { formatValue, hasManagedFields } from "../format-value.ts";
import { decompress } from "../kubernetes/compression.ts";

const names: Readonly<Record<Format, string>> = {
  kubernetes: "YAML",
  protobuf: "Protobuf",
  text: "Text",
  json: "JSON",
  hex: "Hex",
};

/** Longer text is truncated for display. */
const charactersMax = 512 * 1024;

/** Creates the checkbox that corresponds to kubectl's `--show-managed-fields`. */
export function managedFieldsOption(onChange: () => void): { element: HTMLElement; box: HTMLInputElement } {
  const box = h("input", { type: "checkbox", onchange: onChange });
  return { element: h("label", { class: "check dim" }, box, "Show managed fields"), box };
}

/** Shows a value. When the value is replaced, the chosen format, the focus and the scroll position remain. */
export class ValuePane {
  readonly element: HTMLElement;
  readonly #segments = h("div", { class: "segments", role: "group", "aria-label": "Show the value as" });
  readonly #size = h("span", { class: "dim size num" });
  readonly #problem = h("p", { class: "problem", role: "alert" });
  readonly #pre = h("pre", { tabindex: "0" }, "Loading…");
  readonly #managed = managedFieldsOption(() => void this.#draw());
  #stored = "";
  /** The stored value, decompressed if necessary. */
  #value = "";
  #formats: Format[] = [];
  #chosen: Format | undefined;
  #copied = "";
  #draws = 0;

  /** `key` determines the file name for downloads. */
  constructor(key: string) {
    const copy = () => copyText(this.#copied);
    const save = () => download(textOf(key.split("/").at(-1)!) || "value", [fromBinaryKey(this.#stored)]);
    const tools = h(
      "div",
      { class: "row" },
      h("button", { class: "small", "aria-label": "Copy the value", onclick: copy }, "Copy"),
      h("button", { class: "small", "aria-label": "Download the value", onclick: save }, "Download"),
    );
    const header = h("div", { class: "row wrap" }, this.#segments, this.#size, tools);
    this.element = h(
      "section",
      { "aria-label": "Value" },
      header,
      this.#problem,
      this.#pre,
      this.#managed.element,
    );
  }

  show(stored: string): void {
    const { content, problem } = decompress(stored);
    const formats = formatsOf(content);
    const button = (format: Format) => {
      const onclick = () => {
        this.#chosen = format;
        void this.#draw();
      };
      return h("button", { type: "button", onclick }, names[format]);
    };
    if (formats.join() !== this.#formats.join()) replace(this.#segments, formats.map(button));
    [this.#stored, this.#value, this.#formats] = [stored, content, formats];
    replace(
      this.#size,
      humanBytes(stored.length),
      content !== stored && `, ${humanBytes(content.length)} decompressed`,
    );
    replace(this.#problem, problem);
    void this.#draw();
  }

  async #draw(): Promise<void> {
    const [value, draw] = [this.#value, ++this.#draws];
    const format = this.#formats.find((offered) => offered === this.#chosen) ?? guessFormat(value);
    for (const [i, button] of [...this.#segments.children].entries())
      button.ariaPressed = String(this.#formats[i] === format);
    this.#managed.element.hidden = format !== "kubernetes" || !hasManagedFields(value);
    const formatted = formatValue(format === "hex" ? this.#stored : value, format, this.#managed.box.checked);
    const text = await formatted.catch((error: unknown) =>
      h("span", { class: "problem", role: "alert" }, errorText(error)),
    );
    if (draw !== this.#draws) return;
    this.#pre.className = format;
    if (typeof text !== "string") return replace(this.#pre, text);
    // JSON is copied as stored, and the other formats as displayed.
    this.#copied = format === "json" ? textOf(value)! : text;
    const cut = text.length > charactersMax ? `${text.slice(0, charactersMax)}\n... truncated` : text;
    replace(this.#pre, cut || h("span", { class: "dim" }, "(empty)"));
  }
}
