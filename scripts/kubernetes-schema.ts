/**
 * Generates src/console/kubernetes/schema.json, with which the console decodes Kubernetes objects:
 * `bun scripts/kubernetes-schema.ts [VERSION]`, where VERSION is a version of k8s.io/api (default: the
 * current one). Requires Go, but compiles nothing.
 *
 * Field numbers and types come from the generated.proto files. What kubectl prints also depends on the JSON
 * tags of the Go structs beside them: some names differ, embedded structs are inlined, and most zero values
 * are omitted. src/console/DESIGN.md describes the output.
 */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { runOrExit } from "./run-command.ts";

const output = fileURLToPath(new URL("../src/console/kubernetes/schema.json", import.meta.url));
const modules = ["k8s.io/api", "k8s.io/apimachinery"];
const meta = "k8s.io.apimachinery.pkg.apis.meta.v1";

/** The types that the decoder implements: scalars, and messages with a JSON form of their own. */
const builtIn: Readonly<Record<string, string>> = {
  string: "s",
  bytes: "y",
  bool: "b",
  int32: "i",
  int64: "i",
  [`${meta}.Time`]: "time",
  [`${meta}.MicroTime`]: "microTime",
  [`${meta}.FieldsV1`]: "json",
  "k8s.io.apimachinery.pkg.runtime.RawExtension": "json",
  "k8s.io.apimachinery.pkg.api.resource.Quantity": "quantity",
  "k8s.io.apimachinery.pkg.util.intstr.IntOrString": "intOrString",
};

/** Downloads a Go module and returns its directory. */
export function downloadModule(name: string, version: string): string {
  const go = spawnSync("go", ["mod", "download", "-json", `${name}@${version}`], {
    cwd: tmpdir(),
    encoding: "utf8",
    // Go does not unpack a module that requires a later version of Go.
    env: { ...process.env, GOTOOLCHAIN: "auto" },
  });
  if (go.status !== 0)
    throw new Error(`cannot download ${name}@${version}: ${go.error?.message ?? go.stdout + go.stderr}`);
  return (JSON.parse(go.stdout) as { Dir: string }).Dir;
}

interface Message {
  readonly packageName: string;
  readonly proto: string;
  /** The body of the Go struct; undefined for a list of strings, which protobuf wraps in a message. */
  readonly struct: string | undefined;
}

class SchemaBuilder {
  /** By fully qualified name. */
  readonly #sources = new Map<string, Message>();
  readonly #aliases = new Map<string, string>();
  readonly #roots = new Map<string, string>();
  readonly #types = new Map<string, string>();
  readonly #messages: string[] = [];

  addPackage(dir: string): void {
    const read = (name: string) => readFileSync(join(dir, name), "utf8").replaceAll(/^\s*\/\/.*$/gm, "");
    const proto = read("generated.proto");
    const go = readdirSync(dir)
      .filter((name) => /^(types|register|group_version)\.go$/.test(name))
      .map(read)
      .join("\n");
    const packageName = /^package (\S+);/m.exec(proto)![1]!;
    const group = /GroupName = "(.*)"/.exec(go)![1];
    const version = packageName.split(".").at(-1);
    const apiVersion = group ? `${group}/${version}` : version;

    for (const [, name = "", body = ""] of proto.matchAll(/^message (\w+) \{(.*?)^\}/gms)) {
      const fullName = `${packageName}.${name}`;
      const original = aliasedType(go, name);
      if (original !== undefined) this.#aliases.set(fullName, original);

      const struct = new RegExp(`^type ${name} struct ?\\{(\\}|.*?^\\})`, "ms").exec(go)?.[1];
      const isStringList = go.includes(`type ${name} []string`);
      if (struct === undefined && !isStringList) continue;
      this.#sources.set(fullName, { packageName, proto: body, struct });

      const isKind = struct?.includes(".TypeMeta") && body.includes(".ObjectMeta metadata");
      if (isKind) this.#roots.set(`${apiVersion} ${name}`, fullName);
    }
  }

  build(): { kinds: Record<string, number>; messages: string[] } {
    const kinds = [...this.#roots].map(([kind, name]) => [kind, Number(this.#typeOf(name))]);
    return { kinds: Object.fromEntries(kinds), messages: this.#messages };
  }

  /** Returns a built-in type, or the index of a message. */
  #typeOf(name: string): string {
    name = this.#aliases.get(name) ?? name;
    const known = builtIn[name] ?? this.#types.get(name);
    if (known !== undefined) return known;

    const source = this.#sources.get(name);
    if (source === undefined)
      throw new Error(`${name} is neither a Go struct nor a type that the decoder implements`);
    if (source.struct === undefined) return "strings";

    const fields = source.proto.matchAll(
      /^\s*(?:(optional|repeated) (\S+)|map<string, (\S+)>) \w+ = (\d+)/gm,
    );
    // The index is assigned first, because some types are recursive.
    const index = this.#messages.length;
    this.#messages.push("");
    this.#types.set(name, String(index));

    this.#messages[index] = [...fields].map((field) => this.#field(name, source, field)).join(" ");
    return String(index);
  }

  #field(message: string, { packageName, struct = "" }: Message, match: RegExpMatchArray): string {
    const [, label = "map", single, mapped, number] = match;
    const written = single ?? mapped!;
    const isInSamePackage = /^[A-Z]/.test(written);
    const type = this.#typeOf(isInSamePackage ? `${packageName}.${written}` : written.replace(/^\./, ""));

    const protobufTag = new RegExp(`protobuf:"\\w+,${number}[,"]`);
    const line = struct.split("\n").find((text) => protobufTag.test(text));
    const jsonTag = /json:"(.*?)"/.exec(line ?? "")?.[1];
    if (line === undefined || jsonTag === undefined) {
      throw new Error(`field ${number} of ${message} has no JSON tag`);
    }

    const [name, ...options] = jsonTag.split(",");
    const shape = shapes[label]!;
    const isPointer = line.split("`")[0]!.includes("*");
    return `${number}:${name}:${type}${shape}${presenceOf({ type, shape, isPointer, options })}`;
  }
}

/** The suffix of a field's type, by its label in the .proto file. */
const shapes: Readonly<Record<string, string>> = { optional: "", repeated: "*", map: "%" };

interface GoField {
  readonly type: string;
  readonly shape: string;
  readonly isPointer: boolean;
  /** The options of its JSON tag. */
  readonly options: readonly string[];
}

/**
 * Returns "?" if JSON omits the field's zero value, "!" if it has null for an absent field, and otherwise "".
 */
function presenceOf({ type, shape, isPointer, options }: GoField): string {
  const omitsEmpty = options.includes("omitempty");
  const omitsZero = options.includes("omitzero");
  const isOmittable = omitsEmpty || omitsZero;
  if (isPointer || shape !== "") return isOmittable ? "" : "!";

  // Go's `omitempty` has no effect on a struct.
  const isScalar = /^[sybi]$/.test(type);
  if (omitsZero || (omitsEmpty && isScalar)) return "?";

  // A byte slice can be nil.
  return type === "y" ? "!" : "";
}

/**
 * For a definition such as `type MatchCondition v1.MatchCondition`, returns the fully qualified name of the
 * original.
 */
function aliasedType(go: string, name: string): string | undefined {
  const definition = new RegExp(`^type ${name} (\\w+)\\.(\\w+)`, "m").exec(go);
  if (definition === null) return undefined;

  const [, imported, original] = definition;
  const importPattern = new RegExp(`^\\s*(?:import )?(?:${imported} "(\\S+)"|"(\\S+/${imported})")`, "m");
  const [, renamedPath, plainPath] = importPattern.exec(go) ?? [];
  const path = renamedPath ?? plainPath;
  if (path === undefined) return undefined;
  return `${path.replaceAll("/", ".")}.${original}`;
}

function generate(version: string): void {
  const [api = "", machinery = ""] = modules.map((name) => downloadModule(name, version));
  const builder = new SchemaBuilder();
  builder.addPackage(join(machinery, "pkg", "apis", "meta", "v1"));
  for (const path of readdirSync(api, { recursive: true, encoding: "utf8" }).sort()) {
    if (path.endsWith("generated.proto")) builder.addPackage(join(api, dirname(path)));
  }
  const notice =
    "Field names, numbers and types derived from Kubernetes' API definitions by scripts/kubernetes-schema.ts. " +
    "Copyright The Kubernetes Authors. Licensed under the Apache License, Version 2.0.";
  writeFileSync(
    output,
    `${JSON.stringify({ notice, modules, version, ...builder.build() }, undefined, 2)}\n`,
  );
  runOrExit("npx", ["biome", "format", "--write", output], { stdio: "inherit" });
}

if (import.meta.main) {
  generate(process.argv[2] ?? (JSON.parse(readFileSync(output, "utf8")) as { version: string }).version);
}
