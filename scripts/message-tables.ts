/**
 * Generates src/gen/tables, which describes the protobuf messages as tables (src/codec/message-table.ts) and
 * types them as plain objects with their .proto field names. This is the second step of
 * `npm run gen`; a test fails when the output is out of date.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import type { DescEnum, DescField, DescFile, DescMessage, DescService } from "@bufbuild/protobuf";
import { file_authpb_auth } from "../src/gen/authpb/auth_pb.ts";
import { file_etcdserverpb_raft_internal } from "../src/gen/etcdserverpb/raft_internal_pb.ts";
import { file_etcdserverpb_rpc } from "../src/gen/etcdserverpb/rpc_pb.ts";
import { file_etclitepb_explore } from "../src/gen/etclitepb/explore_pb.ts";
import { file_etclitepb_join } from "../src/gen/etclitepb/join_pb.ts";
import { file_grpc_health_v1_health } from "../src/gen/grpc/health/v1/health_pb.ts";
import { file_grpc_reflection_v1_reflection } from "../src/gen/grpc/reflection/v1/reflection_pb.ts";
import { file_leasepb_lease } from "../src/gen/leasepb/lease_pb.ts";
import { file_membershippb_membership } from "../src/gen/membershippb/membership_pb.ts";
import { file_mvccpb_kv } from "../src/gen/mvccpb/kv_pb.ts";
import { file_v3electionpb_v3election } from "../src/gen/v3electionpb/v3election_pb.ts";
import { file_v3lockpb_v3lock } from "../src/gen/v3lockpb/v3lock_pb.ts";

const files: readonly DescFile[] = [
  file_authpb_auth,
  file_etcdserverpb_raft_internal,
  file_etcdserverpb_rpc,
  file_etclitepb_explore,
  file_etclitepb_join,
  file_grpc_health_v1_health,
  file_grpc_reflection_v1_reflection,
  file_leasepb_lease,
  file_membershippb_membership,
  file_mvccpb_kv,
  file_v3electionpb_v3election,
  file_v3lockpb_v3lock,
];

/** The scalar types that etcd's messages use, by protobuf type number. */
const scalarNames: Readonly<Record<number, string>> = {
  3: "int64",
  4: "uint64",
  // int32 occurs only in server reflection, for numbers that are never negative. Those are encoded like uint32.
  5: "uint32",
  8: "bool",
  9: "string",
  12: "bytes",
  13: "uint32",
};

type Named = DescMessage | DescEnum;

/** The TypeScript type of each scalar in a plain object. */
const plainTypes: Readonly<Record<string, string>> = {
  int64: "bigint",
  uint64: "bigint",
  bool: "boolean",
  string: "string",
  bytes: "Uint8Array",
  uint32: "number",
};

/**
 * A name such as "etcdserverpb/rpc", which is the file's path in proto/, in src/gen (plus `_pb.ts`) and among
 * the tables (plus `.ts`).
 */
const nameOf = (file: DescFile): string => file.name;
/** The name in the generated code, such as `Compare_CompareResult`. */
const shapeName = (desc: Named): string =>
  desc.typeName.slice(desc.file.proto.package.length + 1).replaceAll(".", "_");
const tableName = (desc: Named): string => `${shapeName(desc)}Schema`;

/** Returns the contents of all generated files, by path. */
export function tableFiles(): Map<string, string> {
  return new Map(files.map((file) => [`src/gen/tables/${nameOf(file)}.ts`, textOf(file)]));
}

function textOf(file: DescFile): string {
  const messages = file.messages.flatMap(withNested);
  const enums = [...file.enums, ...messages.flatMap((message) => message.nestedEnums)];
  const up = "../".repeat(nameOf(file).split("/").length);
  const types = [
    ...(messages.length > 0 ? ["MessageTable"] : []),
    ...(enums.length > 0 ? ["EnumTable"] : []),
  ];
  if (file.services.length > 0) types.push("ServiceTable");
  return [
    `// Written by scripts/message-tables.ts from ${nameOf(file)}.proto: \`npm run gen\`.\n`,
    `import type { ${types.toSorted().join(", ")} } from "${up}../codec/message-table.ts";`,
    `import type * as pb from "${up}${nameOf(file)}_pb.ts";`,
    ...importsOf(file, messages),
    "",
    ...enums.map(enumText),
    ...messages.flatMap((message) => [plainMessageText(message), messageText(message)]),
    ...file.services.flatMap((service) => [plainServiceText(service), serviceText(service)]),
  ].join("\n");
}

/** Plain messages have no maps. The only map field is Health.List's, which rpc/health/list.ts encodes. */
const hasRow = ({ fieldKind }: DescField): boolean => fieldKind !== "map";

const withNested = (message: DescMessage): DescMessage[] => [
  message,
  ...message.nestedMessages.flatMap(withNested),
];

/** Returns the imports of the tables and types that `file` uses from other files. */
function importsOf(file: DescFile, messages: readonly DescMessage[]): string[] {
  const used = [
    ...messages.flatMap(({ fields }) => fields.filter(hasRow).map((field) => field.message ?? field.enum)),
    ...file.services.flatMap(({ methods }) => methods.flatMap(({ input, output }) => [input, output])),
  ].filter((desc): desc is Named => desc !== undefined && desc.file !== file);
  const byFile = Map.groupBy(new Set(used), (desc) => nameOf(desc.file));
  const up = "../".repeat(nameOf(file).split("/").length - 1) || "./";
  return [...byFile].map(([name, descs]) => {
    const names = descs.flatMap((desc) =>
      desc.kind === "enum" ? [tableName(desc)] : [`type ${shapeName(desc)}`, tableName(desc)],
    );
    return `import { ${names.join(", ")} } from "${up}${name}.ts";`;
  });
}

/**
 * Omits a declaration from the npm package's types (`stripInternal`). Those that refer to `pb` would otherwise require
 * @bufbuild/protobuf, which is not installed with the package.
 */
const internal = "/** @internal */ ";

function enumText(desc: DescEnum): string {
  const name = shapeName(desc);
  const numbers = desc.values.map((value) => `${value.name}: ${value.number}`).join(", ");
  // The generated code strips a prefix that all value names share.
  const short = desc.values.map((value) => `${value.localName}: ${value.number}`).join(", ");
  return `${internal}export const ${name}: typeof pb.${name} = { ${short} };
${internal}export type ${name} = pb.${name};
export const ${tableName(desc)}: EnumTable = { kind: "enum", numbers: { ${numbers} } };
`;
}

function messageText(desc: DescMessage): string {
  const rows = desc.fields
    .toSorted((a, b) => a.number - b.number)
    .map((field) => `    ${rowText(field)},\n`)
    .join("");
  const types = `typeof pb.${tableName(desc)}, ${shapeName(desc)}`;
  return `${internal}export const ${tableName(desc)}: MessageTable<${types}> = {
  kind: "message",
  typeName: "${desc.typeName}",
  rows: () => [${rows === "" ? "" : `\n${rows}  `}],
};
`;
}

function rowText(field: DescField): string {
  const hows: Partial<Record<DescField["fieldKind"], string>> = { list: "repeated", map: "map" };
  const how = hows[field.fieldKind] ?? field.oneof?.name;
  const inner = field.message ?? field.enum;
  const scalar = field.fieldKind === "map" ? undefined : scalarNames[field.scalar ?? 0];
  if (!inner && !scalar) throw new Error(`${field.toString()}: unsupported field type`);
  const type = inner ? tableName(inner) : `"${scalar}"`;
  return `[${field.number}, "${field.name}", ${type}${how === undefined ? "" : `, "${how}"`}]`;
}

function serviceText(desc: DescService): string {
  const rows = desc.methods.map(
    ({ name, input, output, methodKind }) =>
      `    ["${name}", ${tableName(input)}, ${tableName(output)}, "${methodKind}"],\n`,
  );
  return `export const ${desc.name}: ServiceTable<${desc.name}> = {
  typeName: "${desc.typeName}",
  rows: () => [\n${rows.join("")}  ],
};
`;
}

function plainMessageText(desc: DescMessage): string {
  const fields = desc.fields.filter(hasRow).map((field) => `  ${field.name}: ${plainType(field)};\n`);
  return `export interface ${shapeName(desc)} {\n${fields.join("")}}\n`;
}

function plainType(field: DescField): string {
  const name = field.fieldKind === "map" ? "" : (scalarNames[field.scalar ?? 0] ?? "");
  const type = field.message ? shapeName(field.message) : field.enum ? "number" : plainTypes[name];
  if (field.fieldKind === "list") return `${type}[]`;
  return field.message || field.oneof ? `${type} | undefined` : `${type}`;
}

function plainServiceText(desc: DescService): string {
  const methods = desc.methods.map(
    ({ localName, methodKind, input, output }) =>
      `  ${localName}: ["${methodKind}", ${shapeName(input)}, ${shapeName(output)}];\n`,
  );
  return `/** Kind, request and response of each method. */
export interface ${desc.name} {\n${methods.join("")}}\n`;
}

if (import.meta.main) {
  const root = join(dirname(fileURLToPath(import.meta.url)), "..");
  for (const [path, text] of tableFiles()) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}
