/** Detects the format of a value from its bytes. */
import { textOf } from "./bytes.ts";
import { decompress } from "./kubernetes/compression.ts";
import { bytesField, readFields, type WireField } from "./protobuf.ts";

export type Format = "kubernetes" | "protobuf" | "text" | "json" | "hex";

/** The magic prefix of objects that Kubernetes stores as protobuf. */
const kubernetesMagic = "k8s\0";

/** Returns the format in which a value is most readable. */
export function guessFormat(value: string): Format {
  if (readEnvelope(value)) return "kubernetes";
  const text = textOf(value);
  if (!isText(text)) return protobufFields(value) ? "protobuf" : "hex";

  const json = /^\s*[[{]/.test(text) ? parseOrUndefined(text) : undefined;
  if (json === undefined) return "text";

  const isKubernetesObject = typeof json.apiVersion === "string" && typeof json.kind === "string";
  return isKubernetesObject ? "kubernetes" : "json";
}

function isText(decoded: string | undefined): decoded is string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these control characters mark a value as binary
  return decoded !== undefined && !/[\u0000-\u0008\u000e-\u001f]/.test(decoded);
}

function parseOrUndefined(json: string): { apiVersion?: unknown; kind?: unknown } | undefined {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}

/** Returns every format in which a value can be shown. */
export function formatsOf(value: string): Format[] {
  const guessed = guessFormat(value);
  const text = textOf(value);
  const applies = {
    kubernetes: guessed === "kubernetes",
    protobuf: value !== "" && protobufFields(value) !== undefined,
    text: text !== undefined && !value.startsWith(kubernetesMagic),
    json: text !== undefined && parseOrUndefined(text) !== undefined,
    hex: true,
  };
  return (Object.keys(applies) as Format[]).filter((format) => applies[format]);
}

/** Matches a document marker, mapping key or list item after any comments and blank lines. */
const yamlStart = /^(?:[ \t\r]*(?:#.*)?\n)*(?:---|[\w.-]+:(?:\s|$)|- )/;

/** Returns the syntax that `text` appears to have, whether or not it is valid. */
export function apparentSyntax(text: string): "JSON" | "YAML" | undefined {
  if (/^\s*[[{]/.test(text)) return "JSON";
  return yamlStart.test(text) && text.trim().includes("\n") ? "YAML" : undefined;
}

/**
 * Indents JSON by two spaces per level without losing numeric precision. Returns undefined for invalid JSON.
 */
export function indentJson(text: string): string | undefined {
  if (parseOrUndefined(text) === undefined) return undefined;
  const out: string[] = [];
  let depth = 0;
  let before = "";
  const line = () => `\n${"  ".repeat(depth)}`;
  for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|[[\]{},:]|[^\s[\]{},:"]+/g)) {
    const isClosing = token === "}" || token === "]";
    if (isClosing) depth--;

    // Empty objects and arrays stay on one line.
    const isFirstInside = isOpening(before) && !isClosing;
    const closesNonEmpty = isClosing && !isOpening(before);
    if (before === "," || isFirstInside || closesNonEmpty) out.push(line());

    out.push(token === ":" ? ": " : token);
    if (isOpening(token)) depth++;
    before = token;
  }
  return out.join("");
}

const isOpening = (token: string): boolean => token === "{" || token === "[";

/** Formats bytes as space-separated hexadecimal pairs. */
export const toHex = (value: string): string =>
  [...value].map((c) => c.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");

/** Formats a hex dump. Each line has an offset, 16 bytes and their ASCII rendering. */
export function hexDump(value: string, bytesMax = 64 * 1024): string {
  const lines: string[] = [];
  for (let at = 0; at < Math.min(value.length, bytesMax); at += 16) {
    const row = [...value.slice(at, at + 16)];
    const hex = row.map((c) => c.charCodeAt(0).toString(16).padStart(2, "0"));
    const halves = [hex.slice(0, 8).join(" "), hex.slice(8).join(" ")].join("  ").padEnd(48);
    const ascii = row.map((c) => (c >= " " && c <= "~" ? c : ".")).join("");
    lines.push(`${at.toString(16).padStart(8, "0")}  ${halves}  ${ascii}`);
  }
  if (value.length > bytesMax) lines.push(`... ${value.length - bytesMax} more bytes`);
  return lines.join("\n");
}

/** Reads a value as a protobuf message, after Kubernetes' prefix if it has one. */
export const protobufFields = (value: string): WireField[] | undefined =>
  readFields(value.startsWith(kubernetesMagic) ? value.slice(kubernetesMagic.length) : value);

/**
 * Opens the `runtime.Unknown` message in which Kubernetes stores protobuf objects. Undefined for other
 * values.
 */
export function readEnvelope(value: string): { apiVersion: string; kind: string; body: string } | undefined {
  const fields = value.startsWith(kubernetesMagic) ? protobufFields(value) : undefined;
  const type = readFields(bytesField(fields, 1));
  const [apiVersion, kind] = [textOf(bytesField(type, 1)), textOf(bytesField(type, 2))];
  return apiVersion && kind ? { apiVersion, kind, body: bytesField(fields, 2) } : undefined;
}

/** Returns the kind and name of a Kubernetes protobuf object, such as `Pod web-1`. */
export function objectTitle(value: string): string | undefined {
  const envelope = readEnvelope(value);
  if (envelope === undefined) return undefined;

  // Field 1 of an object is its metadata, whose field 1 is the name.
  const metadata = readFields(bytesField(readFields(envelope.body), 1));
  const name = textOf(bytesField(metadata, 1)) ?? "";
  return `${envelope.kind} ${name}`.trim();
}

/** Describes a value that is not text, as `Pod web-1` or `12 bytes`. Returns undefined for text. */
export function describeBinary(value: string): string | undefined {
  const title = objectTitle(decompress(value).content);
  if (title !== undefined) return title.replaceAll(/\p{Cc}/gu, " ");
  return isText(textOf(value)) ? undefined : `${value.length} bytes`;
}
