/**
 * Generates the descriptions of the API, comments included: src/codec/gen/descriptors.ts for gRPC server
 * reflection, and src/codec/gen/openapi.json for the JSON gateway. This is a step of `npm run gen`; a test
 * fails when the output is out of date.
 */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  createFileRegistry,
  type DescEnum,
  type DescFile,
  type DescMessage,
  fromBinary,
  toBinary,
} from "@bufbuild/protobuf";
import { nestedTypes } from "@bufbuild/protobuf/reflect";
import { FileDescriptorProtoSchema, FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { openApiDocument } from "./openapi.ts";
import { root } from "./release/paths.ts";

/** The files that define the client port's services. Their imports are included. */
const serviceFiles = [
  "etcdserverpb/rpc.proto",
  "etclitepb/admin.proto",
  "etclitepb/explore.proto",
  "grpc/health/v1/health.proto",
  "grpc/reflection/v1/reflection.proto",
  "grpc/reflection/v1alpha/reflection.proto",
  "v3electionpb/v3election.proto",
  "v3lockpb/v3lock.proto",
];

/** Compiles the .proto files with buf, and returns the contents of the generated files by path. */
export function apiDescriptionFiles(): Map<string, string> {
  const paths = serviceFiles.map((name) => `--path=proto/${name}`);
  const args = ["build", "proto", "--as-file-descriptor-set", "--output=-", ...paths];
  const set = fromBinary(
    FileDescriptorSetSchema,
    execFileSync(join(root, "node_modules", ".bin", "buf"), args, { cwd: root }),
  );
  // Source positions are most of a descriptor's size, and tools need only those of comments.
  for (const { sourceCodeInfo: info } of set.file) {
    if (info) info.location = info.location.filter(({ leadingComments }) => leadingComments !== "");
  }
  const registry = createFileRegistry(set);
  return new Map([
    ["src/codec/gen/descriptors.ts", descriptorsText([...registry.files])],
    ["src/codec/gen/openapi.json", `${JSON.stringify(openApiDocument(registry), undefined, 2)}\n`],
  ]);
}

function descriptorsText(files: readonly DescFile[]): string {
  const entries = files.map(
    (file) => `  {
    name: "${file.proto.name}",
    imports: ${JSON.stringify(file.proto.dependency)},
    symbols: ${JSON.stringify(symbolsOf(file))},
    descriptor: "${Buffer.from(toBinary(FileDescriptorProtoSchema, file.proto)).toString("base64")}",
  },\n`,
  );
  return `// Written by scripts/api-descriptions.ts: \`npm run gen\`.

export interface ProtoFile {
  readonly name: string;
  readonly imports: readonly string[];
  /** The fully qualified names of everything that the file declares. */
  readonly symbols: readonly string[];
  /** The FileDescriptorProto, in base64. */
  readonly descriptor: string;
}

/** The .proto files of the client API. */
export const protoFiles: readonly ProtoFile[] = [\n${entries.join("")}];\n`;
}

function symbolsOf(file: DescFile): string[] {
  const within = (scope: string, members: readonly { name: string }[]) =>
    members.map(({ name }) => `${scope}.${name}`);
  // The values of an enum are its siblings.
  const scopeOf = ({ parent }: DescEnum | DescMessage) => parent?.typeName ?? file.proto.package;
  return [...nestedTypes(file)].flatMap((type) => {
    if (type.kind === "service") return [type.typeName, ...within(type.typeName, type.methods)];
    if (type.kind === "message")
      return [type.typeName, ...within(type.typeName, [...type.fields, ...type.oneofs])];
    return type.kind === "enum" ? [type.typeName, ...within(scopeOf(type), type.values)] : [];
  });
}

if (import.meta.main) {
  for (const [path, text] of apiDescriptionFiles()) writeFileSync(join(root, path), text);
}
