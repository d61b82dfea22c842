/** The dialog field in which a value is edited. */
import { type Field, h } from "../dom.ts";

/** Loads the code editor. If the member can no longer serve it, the field is a plain text area. */
export async function valueField(value = ""): Promise<Field> {
  const field = { name: "value", label: "Value", type: "textarea", value } as const;
  const editor = await import("./code-editor.ts").catch(() => undefined);
  if (editor === undefined) return field;
  const element = h("div", { class: "editor" });
  return { ...field, control: { element, ...editor.mountEditor(element, value, field.label) } };
}
