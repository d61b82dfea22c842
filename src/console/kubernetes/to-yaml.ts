/** Formats stored Kubernetes objects as `kubectl get -o yaml` does. Loaded on demand, with the schema. */
import { type Pair, type Scalar, stringify } from "yaml";
import { textOf } from "../bytes.ts";
import { readEnvelope } from "../decode-value.ts";
import { fieldTree, readFields } from "../protobuf.ts";
import { decodeObject, type JsonObject, parseJson } from "./decode-object.ts";

/**
 * Formats a value for which `guessFormat` returns "kubernetes". An object that the schema does not describe
 * is shown by field number.
 * @param showsManagedFields As kubectl's `--show-managed-fields`.
 */
export function kubernetesYaml(value: string, showsManagedFields: boolean): string {
  const envelope = readEnvelope(value);
  if (envelope === undefined) return format(parseJson(textOf(value)!) as JsonObject, showsManagedFields);

  const { apiVersion, kind, body } = envelope;
  const object = decodeObject(apiVersion, kind, body);
  if (object) return format(object, showsManagedFields);

  const header = format({ apiVersion, kind }, true);
  const fields = readFields(body) ?? [{ number: 2, value: body }];
  return `${header}# No known schema matches this object, so its fields are shown by number.\n${fieldTree(fields)}`;
}

function format(object: JsonObject, showsManagedFields: boolean): string {
  if (!showsManagedFields) delete (object["metadata"] as JsonObject | undefined)?.["managedFields"];
  return stringify(object, {
    // Kubernetes reads YAML 1.1, in which `yes` and timestamps are not strings unless they are quoted.
    compat: "yaml-1.1",
    indentSeq: false,
    lineWidth: 0,
    sortMapEntries: (a, b) => compareKeys(keyOf(a), keyOf(b)),
  });
}

const keyOf = ({ key }: Pair): string => String((key as Scalar).value);

/** kubectl's order: letters by code point and after all other characters, and runs of digits by value. */
function compareKeys(a: string, b: string): number {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  if (at === a.length || at === b.length) return a.length - b.length;

  const isLetterInA = /\p{L}/u.test(a[at]!);
  const isLetterInB = /\p{L}/u.test(b[at]!);
  if (isLetterInA !== isLetterInB) return isLetterInA ? 1 : -1;

  const byCodePoint = a < b ? -1 : 1;
  if (isLetterInA) return byCodePoint;

  // The first difference may be in the middle of a number.
  while (at > 0 && /\d/.test(a[at - 1]!)) at--;
  const numberIn = (key: string) => Number(/^\d*/.exec(key.slice(at))![0]);
  return numberIn(a) - numberIn(b) || byCodePoint;
}
