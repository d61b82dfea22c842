/** The dialog field in which a value is edited. */
import { indentJson } from "../decode-value.ts";
import { type Field, h } from "../dom.ts";
import { jsonProblem } from "../value-problem.ts";

/** Loads the code editor. If the member can no longer serve it, the field is a plain text area. */
export async function valueField(value = ""): Promise<Field> {
  const field = { name: "value", label: "Value", type: "textarea", value } as const;
  const code = await import("./code-editor.ts").catch(() => undefined);
  if (code === undefined) return field;
  const element = h("div", { class: "editor" });
  const editor = code.mountEditor(element, value, field.label);
  const problem = h("small", { class: "problem", role: "alert" });
  const format = () => {
    const text = editor.read();
    problem.textContent = jsonProblem(text) ?? "";
    const indented = indentJson(text);
    if (indented !== undefined) editor.write(text.endsWith("\n") ? `${indented}\n` : indented);
  };
  const button = h("button", { type: "button", class: "small", onclick: format }, "Format JSON");
  return { ...field, control: { element, ...editor }, tools: h("div", { class: "row" }, button, problem) };
}
