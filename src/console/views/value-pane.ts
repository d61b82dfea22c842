/** Displays a value as text, JSON, Kubernetes YAML, a protobuf field tree or hex. */
import { bytesOf, humanBytes, textOf } from "../bytes.ts";
import { type Format, formatsOf, guessFormat } from "../decode-value.ts";
import { h, messageOf, replace } from "../dom.ts";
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

/** `key` determines the file name for downloads. */
export function valuePane(key: string, stored: string): HTMLElement {
  const { content: value, problem } = decompress(stored);
  const body = h("div", { class: "value" });
  const formats = formatsOf(value);
  let current = guessFormat(value);
  let shown = "";
  const buttons = formats.map((format) =>
    h("button", { type: "button", onclick: () => show(format) }, names[format]),
  );
  const managed = managedFieldsOption(() => void show(current));
  const show = async (format: Format): Promise<void> => {
    current = format;
    for (const [i, button] of buttons.entries())
      button.setAttribute("aria-pressed", String(formats[i] === format));
    managed.element.hidden = format !== "kubernetes" || !hasManagedFields(value);
    if (!body.hasChildNodes()) replace(body, h("p", { class: "dim" }, "Loading…"));
    try {
      const text = await formatValue(format === "hex" ? stored : value, format, managed.box.checked);
      if (current !== format) return;
      shown = text;
      replace(body, render(format, text));
    } catch (error) {
      if (current === format) replace(body, h("p", { class: "problem", role: "alert" }, messageOf(error)));
    }
  };
  void show(current);
  const size = h(
    "span",
    { class: "dim size num" },
    humanBytes(stored.length),
    value !== stored && `, ${humanBytes(value.length)} decompressed`,
  );
  // JSON is copied as stored, and the other formats as displayed.
  const copy = () => copyText(current === "json" ? textOf(value)! : shown);
  const save = () => download(textOf(key.split("/").at(-1)!) || "value", [bytesOf(stored)]);
  return h(
    "section",
    { "aria-label": "Value" },
    h(
      "div",
      { class: "row wrap" },
      h("div", { class: "segments", role: "group", "aria-label": "Show the value as" }, buttons),
      size,
      h(
        "div",
        { class: "row" },
        h("button", { class: "small", "aria-label": "Copy the value", onclick: copy }, "Copy"),
        h("button", { class: "small", "aria-label": "Download the value", onclick: save }, "Download"),
      ),
    ),
    problem && h("p", { class: "problem" }, problem),
    body,
    managed.element,
  );
}

function render(format: Format, text: string): HTMLElement {
  const cut = text.length > charactersMax ? `${text.slice(0, charactersMax)}\n... truncated` : text;
  return h(
    "pre",
    { tabindex: "0", class: format },
    cut === "" ? h("span", { class: "dim" }, "(empty)") : cut,
  );
}
