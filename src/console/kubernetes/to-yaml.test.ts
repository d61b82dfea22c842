import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { formatsOf, guessFormat, objectTitle } from "../decode-value.ts";
import { comparableText } from "../format-value.ts";
import { lineDiff } from "../line-diff.ts";
import { deployment, event, node } from "./testing/objects.ts";
import { kubernetesYaml } from "./to-yaml.ts";

const field = (number: number, bytes: string) => String.fromCharCode((number << 3) | 2, bytes.length) + bytes;
const envelope = (apiVersion: string, kind: string, body: string) =>
  `k8s\0${field(1, field(1, apiVersion) + field(2, kind))}${field(2, body)}`;

describe("Kubernetes objects", () => {
  it("are printed as kubectl prints them", () => {
    for (const { stored, yaml } of [deployment, event, node])
      assert.equal(kubernetesYaml(atob(stored), true), yaml);
    assert.equal(objectTitle(atob(deployment.stored)), "Deployment web");
    assert.doesNotMatch(kubernetesYaml(atob(deployment.stored), false), /managedFields|kubectl/);
  });

  it("differ in one line if an image changes", async () => {
    const before = atob(deployment.stored);
    const after = before.replace("nginx:1.27.3", "nginx:1.28.0");
    const lines = lineDiff(await comparableText(before, false), await comparableText(after, false));
    assert.deepEqual(
      lines.filter(({ kind }) => kind === "added" || kind === "removed").map(({ text }) => text.trim()),
      ["image: nginx:1.27.3", "image: nginx:1.28.0"],
    );
  });

  it("include custom resources in JSON", () => {
    const value =
      '{"kind":"Widget","apiVersion":"a.example/v1","spec":{"on":"off","id":9007199254740993,"x10":1.5,"x9":[]}}';
    assert.deepEqual(formatsOf(value), ["kubernetes", "text", "json", "hex"]);
    assert.equal(
      kubernetesYaml(value, false),
      'apiVersion: a.example/v1\nkind: Widget\nspec:\n  id: 9007199254740993\n  "on": "off"\n  x9: []\n  x10: 1.5\n',
    );
    assert.equal(guessFormat('{"kind":"Widget"}'), "json");
  });

  it("show unknown fields, unknown kinds and mismatched bytes by field number", () => {
    const metadata = field(1, field(1, "a"));
    assert.match(
      kubernetesYaml(envelope("v1", "ConfigMap", `${metadata}\x78\x07`), false),
      /^unknownField15: "15: 7"$/m,
    );
    assert.match(
      kubernetesYaml(envelope("v9", "Future", metadata), false),
      /kind: Future\n#.*\n1 \{\n {2}1: "a"\n\}\n$/,
    );
    assert.match(kubernetesYaml(envelope("v1", "Pod", "\x08\x05"), false), /kind: Pod\n#.*\n1: 5\n$/);
    assert.match(kubernetesYaml(envelope("v1", "Pod", "\xff"), false), /\n2: "\\xff"\n$/);
  });
});
