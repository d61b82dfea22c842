/** File download, file selection and clipboard access. */
import { h, notify } from "./dom.ts";

export function download(name: string, parts: BlobPart[], type = "application/octet-stream"): void {
  const url = URL.createObjectURL(new Blob(parts, { type }));
  const link = document.createElement("a");
  link.href = url;
  link.download = name;
  link.click();
  // The delay gives the browser time to start the download.
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}

/**
 * Copies text to the clipboard. The Clipboard API is available only over HTTPS or on localhost; elsewhere
 * this falls back to `execCommand`.
 */
export async function copyText(text: string): Promise<void> {
  try {
    if (navigator.clipboard) await navigator.clipboard.writeText(text);
    else copyBySelection(text);
    notify("Copied.");
  } catch {
    notify("The browser denied clipboard access.", "bad");
  }
}

/** Shows a shell command with a button that copies it. */
export function commandBlock(command: string): HTMLElement {
  const copy = h(
    "button",
    { class: "small", "aria-label": "Copy the command", onclick: () => copyText(command) },
    "Copy",
  );
  return h("div", { class: "command" }, h("pre", {}, command), copy);
}

function copyBySelection(text: string): void {
  const field = document.createElement("textarea");
  field.value = text;
  document.body.append(field);
  field.select();
  const isCopied = document.execCommand("copy");
  field.remove();
  if (!isCopied) throw new Error("copy command failed");
}

/** Opens a file picker. Resolves to the chosen file, or undefined if it was cancelled. */
export function chooseFile(accept: string): Promise<File | undefined> {
  return new Promise((resolve) => {
    const input = document.createElement("input");
    input.type = "file";
    input.accept = accept;
    input.addEventListener("change", () => resolve(input.files?.[0]));
    input.addEventListener("cancel", () => resolve(undefined));
    input.click();
  });
}
