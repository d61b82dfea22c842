/** Converts values to the text that is displayed and compared. */
import { textOf } from "./bytes.ts";
import { type Format, guessFormat, hexDump, indentJson, protobufFields, toHex } from "./decode-value.ts";
import { decompress } from "./kubernetes/compression.ts";
import { fieldTree } from "./protobuf.ts";

/**
 * Formats `value` in one of its `formatsOf`. Rejects if the Kubernetes schema cannot be loaded.
 * @param showsManagedFields As kubectl's `--show-managed-fields`.
 */
export async function formatValue(
  value: string,
  format: Format,
  showsManagedFields: boolean,
): Promise<string> {
  if (format === "hex") return hexDump(value);
  if (format === "protobuf") return fieldTree(protobufFields(value)!);
  if (format === "json") return indentJson(textOf(value)!)!;
  if (format === "text") return textOf(value)!;

  const { kubernetesYaml } = await import("./kubernetes/to-yaml.ts").catch(() => {
    throw new Error("The Kubernetes schema could not be loaded. Reload the page.");
  });
  return kubernetesYaml(value, showsManagedFields);
}

/** 16 bytes per line, each as two digits and a space. */
const hexLines = (value: string): string => toHex(value).replaceAll(/(.{48})/g, "$1\n");

export interface Comparison {
  readonly texts: readonly string[];
  /** Says why the texts are not in the usual format. */
  readonly note?: string;
}

/** Formats two stored values for a diff. The texts differ if the values do, or else the note says why not. */
export async function comparison(
  values: readonly [string, string],
  showsManagedFields: boolean,
): Promise<Comparison> {
  const texts = await Promise.all(values.map((value) => comparableText(value, showsManagedFields)));
  if (texts[0] !== texts[1] || values[0] === values[1]) return { texts };

  if (!showsManagedFields) {
    const [before, after] = await Promise.all(values.map((value) => comparableText(value, true)));
    if (before !== after) return { texts, note: "Only the managed fields differ." };
  }

  const stored = values.flatMap((value) => textOf(value) ?? []);
  const note = "Only the formatting differs. These are the values as they are stored.";
  return { texts: stored.length === values.length ? stored : values.map(hexLines), note };
}

/** Formats a stored value for a diff. Hex has no offsets there, and is not truncated. */
export async function comparableText(stored: string, showsManagedFields: boolean): Promise<string> {
  const value = decompress(stored).content;
  const format = guessFormat(value);

  if (format === "hex") return hexLines(value);

  const text = await formatValue(value, format, showsManagedFields);
  return format === "kubernetes" || format === "protobuf" ? text.replace(/\n$/, "") : text;
}

/**
 * Searches a Kubernetes object without decoding it. Protobuf has no field names, but each entry of
 * `managedFields` has the type "FieldsV1".
 */
export const hasManagedFields = (value: string): boolean => /FieldsV1|"managedFields"/.test(value);
