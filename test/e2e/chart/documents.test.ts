/**
 * The chart's README.md, schema and version agree with values.yaml and package.json. WRITE_TABLES=1
 * regenerates the first two.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { isMap, parse, parseDocument, type Scalar, type YAMLMap } from "yaml";
import { repository } from "../../framework/paths.ts";
import { chartDir } from "./helm.ts";

const read = (name: string): string => readFileSync(join(chartDir, name), "utf8");
const begin = "<!-- table: begin -->\n";
const end = "<!-- table: end -->";

interface Setting {
  readonly path: string;
  readonly defaultValue: string;
  readonly comment: string;
}

/** Lists the keys that have a comment, descending into maps that have none. */
function settingsOf(map: YAMLMap, prefix = "", inherited = ""): Setting[] {
  return map.items.flatMap(({ key, value }, at) => {
    const name = key as Scalar<string>;
    const path = prefix + name.value;
    // The YAML library attaches the comment before a map's first key to the map itself.
    const comment = (name.commentBefore ?? (at === 0 ? inherited : "")).split("\n\n").at(-1)!;
    const isGroup = isMap(value) && value.items.length > 0;
    if (comment === "" && isGroup) return settingsOf(value, `${path}.`, value.commentBefore ?? "");
    const text = comment.replaceAll(/\s*\n\s*/g, " ").trim();
    return [
      { path, defaultValue: JSON.stringify((value as YAMLMap | Scalar).toJSON() ?? ""), comment: text },
    ];
  });
}

const settings = settingsOf(parseDocument(read("values.yaml")).contents as YAMLMap);

describe("the Helm chart", () => {
  it("has a table of its values", () => {
    const rows = settings.map(
      ({ path, defaultValue, comment }) => `| \`${path}\` | \`${defaultValue}\` | ${comment} |`,
    );
    const table = `${["| value | default | description |", "| --- | --- | --- |", ...rows].join("\n")}\n`;
    const text = read("README.md");
    const from = text.indexOf(begin) + begin.length;
    const to = text.indexOf(end);
    assert.ok(from >= begin.length && to >= from, "the table markers are missing");
    if (process.env["WRITE_TABLES"] === "1")
      writeFileSync(join(chartDir, "README.md"), text.slice(0, from) + table + text.slice(to));
    else assert.equal(text.slice(from, to), table);
  });

  it("describes each value in its schema as values.yaml does", () => {
    const schema = JSON.parse(read("values.schema.json"));
    for (const { path, comment } of settings) {
      const property = path.split(".").reduce((parent, key) => parent.properties[key], schema);
      if (process.env["WRITE_TABLES"] === "1") property.description = comment;
      assert.equal(property.description, comment, path);
    }
    if (process.env["WRITE_TABLES"] === "1")
      writeFileSync(join(chartDir, "values.schema.json"), `${JSON.stringify(schema, null, 2)}\n`);
  });

  it("documents every value", () => {
    for (const { path, comment } of settings) assert.notEqual(comment, "", `${path} has no comment`);
  });

  it("has a schema with exactly the keys of values.yaml", () => {
    interface Schema {
      readonly properties?: Readonly<Record<string, Schema>>;
    }
    const compare = (values: unknown, { properties }: Schema, path: string): void => {
      if (properties === undefined) return;
      // Set by a parent chart.
      const known = Object.keys(properties).filter((name) => name !== "global" && path + name !== "enabled");
      const given = values as Record<string, unknown>;
      // A map that is empty by default has user-defined keys.
      if (Object.keys(given).length === 0) return;
      for (const name of Object.keys(given))
        assert.ok(known.includes(name), `the schema has no ${path}${name}`);
      if (path === "resources.") return;
      for (const name of known) {
        assert.ok(name in given, `values.yaml has no ${path}${name}`);
        compare(given[name], properties[name]!, `${path}${name}.`);
      }
    };
    compare(parse(read("values.yaml")), JSON.parse(read("values.schema.json")), "");
  });

  it("has the version of package.json", () => {
    const { version } = JSON.parse(readFileSync(join(repository, "package.json"), "utf8"));
    const chart = parse(read("Chart.yaml"));
    assert.deepEqual([chart.version, chart.appVersion], [version, version]);
  });
});
