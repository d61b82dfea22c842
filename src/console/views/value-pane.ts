/** Displays a value as text, JSON, hex or a Kubernetes object. */
import { bytesOf, humanBytes, textOf } from "../bytes.ts";
import { decodeKubernetes, type Format, guessFormat, hexDump, indentJson } from "../decode-value.ts";
import { h, replace } from "../dom.ts";
import { factList } from "../facts.ts";
import { copyText, download } from "../files.ts";

const names: Readonly<Record<Format, string>> = {
  text: "Text",
  json: "JSON",
  hex: "Hex",
  kubernetes: "Kubernetes",
};

/** Longer text is truncated for display. */
const charactersMax = 512 * 1024;

/** `key` determines the file name for downloads. */
export function valuePane(key: string, value: string): HTMLElement {
  const body = h("div", { class: "value" });
  const guessed = guessFormat(value);
  const text = textOf(value);
  const formats: Format[] = [
    ...(decodeKubernetes(value) && value.startsWith("k8s\0") ? (["kubernetes"] as const) : []),
    ...(text === undefined ? [] : (["text"] as const)),
    ...(text !== undefined && indentJson(text) !== undefined ? (["json"] as const) : []),
    "hex",
  ];
  const buttons = formats.map((format) =>
    h(
      "button",
      { type: "button", "aria-pressed": String(format === guessed), onclick: () => show(format) },
      names[format],
    ),
  );
  const show = (format: Format): void => {
    for (const [i, button] of buttons.entries()) {
      button.setAttribute("aria-pressed", String(formats[i] === format));
    }
    replace(body, render(format, value, text));
  };
  show(guessed);
  const size = h("span", { class: "dim grow" }, humanBytes(value.length));
  // Binary values are copied as displayed.
  const copy = () => copyText(text ?? body.textContent ?? "");
  const save = () => download(textOf(key.split("/").at(-1)!) || "value", [bytesOf(value)]);
  return h(
    "section",
    { "aria-label": "Value" },
    h(
      "div",
      { class: "row wrap" },
      h("div", { class: "segments", role: "group", "aria-label": "Show the value as" }, buttons),
      size,
      h("button", { class: "small", "aria-label": "Copy the value", onclick: copy }, "Copy"),
      h("button", { class: "small", "aria-label": "Download the value", onclick: save }, "Download"),
    ),
    body,
  );
}

function render(format: Format, value: string, text: string | undefined): HTMLElement {
  if (format === "kubernetes") {
    const object = decodeKubernetes(value)!;
    const rows = [
      ["Kind", object.kind],
      ["API version", object.apiVersion],
      ["Name", object.name],
      ["Namespace", object.namespace],
      ["UID", object.uid],
      ["Object", humanBytes(object.sizeBytes)],
    ].filter(([, content]) => content !== "");
    return factList(rows.map(([name = "", text = ""]) => ({ name, text })));
  }
  let shown = hexDump(value);
  if (format === "text") shown = text ?? "";
  else if (format === "json") shown = indentJson(text ?? "") ?? "";
  const cut = shown.length > charactersMax ? `${shown.slice(0, charactersMax)}\n... truncated` : shown;
  return h(
    "pre",
    { tabindex: "0", class: format },
    cut === "" ? h("span", { class: "dim" }, "(empty)") : cut,
  );
}
