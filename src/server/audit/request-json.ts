/** Formats requests for the audit log: denied ones, and those other than puts and deletes. */
import type { DescMessage } from "@bufbuild/protobuf";
import { decode, fromBinary, type MessageName } from "../../codec/messages.ts";
import type { PlainName } from "../../codec/services.ts";
import { txnOpsDefault } from "../../codec/txn-ops.ts";
import { keyJson, textJson } from "./json-text.ts";

/**
 * Allowlist of fields, by their names in etcd's .proto files. Other fields may contain values, passwords or
 * tokens.
 */
const loggableFields: ReadonlySet<string> = new Set([
  // Keys and transactions.
  "key",
  "range_end",
  "success",
  "failure",
  "request_range",
  "request_put",
  "request_delete_range",
  "request_txn",
  "create_request",
  "revision",
  // Leases.
  "ID",
  "TTL",
  "lease",
  // Users and roles.
  "name",
  "user",
  "role",
  "perm",
  "permType",
  // Certificates and cluster secrets.
  "certificate",
  "certificates",
  "serial",
  "status",
  "secret_id",
  "retired",
  "id",
  "ids",
  // Members and maintenance.
  "peerURLs",
  "isLearner",
  "targetID",
  "memberID",
  "action",
  "alarm",
  "version",
  "physical",
]);
const hexNames: ReadonlySet<string> = new Set(["ID", "lease", "targetID", "memberID"]);

/** Maximum number of list items per request, across all lists. */
const itemsMax = 100;
/** A request in which a field occurs more often is recorded without its fields. */
const elementsMax = txnOpsDefault;

/**
 * Formats a request, for example `{"user":"alice","role":"editor"}`. Returns undefined if it has no loggable
 * field.
 */
export function requestJson(schema: DescMessage, bytes: Uint8Array): string | undefined {
  try {
    // A denied request has passed no limit on its lists, and `decode` has none.
    if (bytes.length > elementsMax) fromBinary(schema.name as MessageName, bytes, elementsMax);

    const text = messageJson(schema, decode(schema.name as PlainName, bytes) as Fields, { left: itemsMax });
    return text === "{}" ? undefined : text;
  } catch {
    // The request is malformed and was rejected, or has too many elements.
    return undefined;
  }
}

type Fields = Readonly<Record<string, unknown>>;

interface Budget {
  left: number;
}

function messageJson(schema: DescMessage, message: Fields, budget: Budget): string {
  const members: string[] = [];
  const fields = schema.fields.toSorted((a, b) => a.number - b.number);
  for (const { name, message: inner, fieldKind, enum: names } of fields) {
    const value = message[name];
    // Enum values are logged even when zero, such as READ for a permission.
    if (!loggableFields.has(name) || (names === undefined && isEmpty(value))) continue;
    const formatItem = (item: unknown): string => {
      if (inner !== undefined) return messageJson(inner, item as Fields, budget);
      if (names !== undefined) return textJson(names.value[item as number]?.name ?? String(item));
      return scalarJson(name, item);
    };
    members.push(
      `"${name}":${fieldKind === "list" ? listJson(value as readonly unknown[], formatItem, budget) : formatItem(value)}`,
    );
  }
  return `{${members.join(",")}}`;
}

function listJson(items: readonly unknown[], formatItem: (item: unknown) => string, budget: Budget): string {
  const texts: string[] = [];
  for (const item of items) {
    if (budget.left === 0) break;
    budget.left--;
    texts.push(formatItem(item));
  }
  if (texts.length < items.length) texts.push(`{"more":${items.length - texts.length}}`);
  return `[${texts.join(",")}]`;
}

function isEmpty(value: unknown): boolean {
  return value instanceof Uint8Array || Array.isArray(value) ? value.length === 0 : !value;
}

function scalarJson(name: string, value: unknown): string {
  if (value instanceof Uint8Array) return keyJson(value);
  if (typeof value === "bigint") {
    return hexNames.has(name) ? `"${BigInt.asUintN(64, value).toString(16)}"` : String(value);
  }
  return typeof value === "string" ? textJson(value) : String(value);
}
