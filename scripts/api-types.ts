/**
 * Generates what the product needs to know about the API without `@bufbuild/protobuf`: the methods and enums
 * (src/codec/gen/services.ts), the messages' fields (src/codec/gen/fields.ts), and their types as plain
 * objects with their .proto field names (src/codec/gen/plain.ts). Only the compiler reads the last file, so
 * Git ignores it, and the npm scripts run this first.
 */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import {
  type DescEnum,
  type DescField,
  type DescMessage,
  type DescService,
  ScalarType,
} from "@bufbuild/protobuf";
import { nestedTypes } from "@bufbuild/protobuf/reflect";
import { otherSchemas } from "../src/codec/other-schemas.ts";
import { schemas } from "../src/codec/schemas.ts";

const types = [
  schemas.file_authpb_auth,
  schemas.file_etcdserverpb_rpc,
  otherSchemas.file_etclitepb_admin,
  otherSchemas.file_etclitepb_explore,
  otherSchemas.file_grpc_health_v1_health,
  otherSchemas.file_grpc_reflection_v1_reflection,
  schemas.file_mvccpb_kv,
  otherSchemas.file_v3electionpb_v3election,
  otherSchemas.file_v3lockpb_v3lock,
].flatMap((file) => [...nestedTypes(file)]);

/** The TypeScript type of each scalar. The others, and enums, are numbers. */
const scalarTypes: Partial<Record<ScalarType, string>> = {
  [ScalarType.INT64]: "bigint",
  [ScalarType.UINT64]: "bigint",
  [ScalarType.BOOL]: "boolean",
  [ScalarType.STRING]: "string",
  [ScalarType.BYTES]: "Uint8Array",
};

/** The name in the generated code, such as `Compare_CompareResult`. */
const nameOf = (desc: DescMessage | DescEnum): string =>
  desc.typeName.slice(desc.file.proto.package.length + 1).replaceAll(".", "_");

/** Returns the contents of the generated files, by path. */
function apiTypeFiles(): Map<string, string> {
  const header = "// Written by scripts/api-types.ts: `npm run gen`.\n";
  const messages = types.filter((type) => type.kind === "message");
  const byName = messages.map((message) => `  ${nameOf(message)}: ${nameOf(message)};\n`).join("");
  const values = [
    'import type { UnknownEnum } from "@bufbuild/protobuf";\n',
    ...types.filter((type) => type.kind === "service").map(serviceText),
    ...types.filter((type) => type.kind === "enum").map(enumText),
  ];
  const plain = [...messages.map(messageText), `export interface PlainMessages {\n${byName}}\n`];
  return new Map([
    ["src/codec/gen/services.ts", [header, ...values].join("\n")],
    ["src/codec/gen/fields.ts", [header, fieldsText()].join("\n")],
    ["src/codec/gen/plain.ts", [header, ...plain].join("\n")],
  ]);
}

/** The table that src/codec/message-fields.ts reads and describes. */
function fieldsText(): string {
  const messages = [...Object.values(schemas), ...Object.values(otherSchemas)]
    .flatMap((desc) => ("kind" in desc && desc.kind === "message" ? [desc] : []))
    .toSorted((a, b) => (a.typeName < b.typeName ? -1 : 1));
  const rows = messages.map((message) => {
    const fields = message.fields.toSorted((a, b) => a.number - b.number).map(fieldText);
    return `  "${keyOf(message)}": "${[message.typeName, ...fields].join(" ")}",\n`;
  });
  return `export const fieldsByMessage: Readonly<Record<string, string>> = {\n${rows.join("")}};\n`;
}

const keyOf = (desc: DescMessage): string =>
  desc.typeName === "membershippb.Member" ? desc.typeName : desc.name;

function fieldText(field: DescField): string {
  const { number, name, localName, message, scalar, fieldKind, oneof, proto } = field;
  const type = message ? keyOf(message) : ScalarType[scalar ?? ScalarType.INT32].toLowerCase();
  if (!message && !/^(u?int(32|64)|bool|string|bytes)$/.test(type))
    throw new Error(`${field}: unsupported type`);
  const label = oneof
    ? "oneof"
    : proto.proto3Optional
      ? "optional"
      : /list|map/.test(fieldKind)
        ? fieldKind
        : "";
  return [number, name, localName, type, label, oneof?.localName].join(":").replace(/:+$/, "");
}

function serviceText({ name, typeName, methods }: DescService): string {
  const rows = methods.map(
    ({ name, input, output, methodKind }) =>
      `    ${name}: ["${methodKind}", "${nameOf(input)}", "${nameOf(output)}"],\n`,
  );
  return `export const ${name} = {\n  typeName: "${typeName}",\n  methods: {\n${rows.join("")}  },\n} as const;\n`;
}

function enumText(desc: DescEnum): string {
  const name = nameOf(desc);
  const values = desc.values.map(({ localName, number }) => `${localName}: ${number}`).join(", ");
  return `export const ${name} = { ${values} } as const;\nexport type ${name} = (typeof ${name})[keyof typeof ${name}] | UnknownEnum;\n`;
}

/** Plain messages have no maps. The only map field is Health.List's, which no client here calls. */
function messageText(desc: DescMessage): string {
  const fields = desc.fields.filter(({ fieldKind }) => fieldKind !== "map");
  return `export interface ${nameOf(desc)} {\n${fields.map((field) => `  ${field.name}: ${typeOf(field)};\n`).join("")}}\n`;
}

function typeOf({ fieldKind, message, scalar, oneof }: DescField): string {
  const type = message ? nameOf(message) : ((scalar && scalarTypes[scalar]) ?? "number");
  if (fieldKind === "list") return `${type}[]`;
  return message || oneof ? `${type} | undefined` : type;
}

for (const [path, text] of apiTypeFiles()) {
  const url = new URL(`../${path}`, import.meta.url);
  if (!existsSync(url) || readFileSync(url, "utf8") !== text) writeFileSync(url, text);
}
