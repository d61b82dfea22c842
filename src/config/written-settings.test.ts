import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parse } from "yaml";
import { Prng } from "../lib/testing/prng.ts";
import { decodeText } from "../lib/user-files.ts";
import { toYaml, withSettings } from "./edit-yaml.ts";
import { fromYaml12, writtenSettingsOf } from "./written-settings.ts";
import { readYamlSettings } from "./yaml-file.ts";

/** Each key with spellings that mean the same to the server. */
const spellings: Record<string, string[]> = {
  name: ["edge", "'edge'", '"edge"', "!!str edge", ">-\n  edge"],
  "initial-cluster-token": ["'no'", '"no"'],
  "enable-console": ["false", "no", "Off", "N"],
  recovery: ["off", "'off'"],
  "snapshot-count": ["4096", "4_096", "0x1000", "4096.0", "0b1000000000000"],
  "corrupt-check-time": ["8760h", "31536000000000000"],
  cors: [
    "http://a,http://b",
    "[http://a, http://b]",
    "['http://a',\n'http://b']",
    "\n- http://a\n- http://b",
  ],
  "peer-transport-security": ["{ auto-tls: true }", "\n  auto-tls: yes", "\n  <<: { Auto-TLS: on }"],
};

const valuesOf = (text: string) => new Map(readYamlSettings(text, "c.yml").values);
const clean = Object.entries(spellings).map(([key, [first]]) => `${key}: ${first}\n`);
const expected = valuesOf(clean.join(""));

function savedFile(random: Prng) {
  const pick = <T>(choices: readonly T[]) => choices[random.below(choices.length)]!;
  const lines = Object.entries(spellings).map(([key, choices]) => {
    const earlier = random.chance(0.1) ? `${key}:\n` : "";
    return `${earlier}${pick([key, `'${key}'`, key.toUpperCase()])}: ${pick(choices)}\n${pick(["", "# grüße\n"])}`;
  });

  const text = pick(["", "---\n"]) + lines.join("") + pick(["", "...\n", "---\nname: other\n"]);
  const withEnds = text.replaceAll("\n", pick(["\n", "\r\n", "\r"]));
  const utf16 = Buffer.from(`\ufeff${withEnds}`, "utf16le");
  return pick([Buffer.from(withEnds), Buffer.from(`\ufeff${withEnds}`), utf16, Buffer.from(utf16).swap16()]);
}

describe("a configuration in any encoding, line ending and style", () => {
  it("gives the same settings to the server, through a token, and after an edit", () => {
    for (let seed = 0; seed < 100; seed++) {
      const text = decodeText(savedFile(new Prng(seed)), "c.yml");
      assert.deepEqual(valuesOf(text), expected, text);

      const inToken = fromYaml12(JSON.parse(JSON.stringify(writtenSettingsOf(text))));
      assert.deepEqual(valuesOf(toYaml(inToken)), expected, text);

      const edited = withSettings(text, Object.entries({ name: "on", "pre-vote": false }));
      assert.deepEqual(valuesOf(edited), new Map([...expected, ["name", "on"], ["preVote", false]]), edited);
    }
  });

  it("gives the same settings through a token that read it as YAML 1.2", () => {
    const text = "<<: { name: a, pre-vote: no }\nname: b\nSnapshot-Count: 4_096\nrecovery: off\n";
    assert.deepEqual(valuesOf(toYaml(fromYaml12(parse(text)))), valuesOf(text));
  });
});

describe("an edit", () => {
  it("keeps comments, spellings, later documents and the values of aliases", () => {
    const text = "# Mine.\nname: &n a # Short.\ndata-dir: *n\nmax-wals: 010\n---\nb: c\n";
    const edited = withSettings(text, [["name", "b"]]);
    assert.equal(edited, "# Mine.\nname: b # Short.\ndata-dir: a\nmax-wals: 010\n---\nb: c\n");
  });

  it("gives the remedy for a file that it cannot write back", () => {
    const edit = () => withSettings("name: a\n? wal-dir\n", [["name", "b"]]);
    assert.throws(edit, /the configuration file cannot be rewritten: write it without/);
  });

  it("works on JSON", () => {
    const edited = withSettings('{"name": "a"}', [["initial-cluster", "a=http://a:1,b=http://b:1"]]);
    assert.deepEqual(writtenSettingsOf(edited), {
      name: "a",
      "initial-cluster": "a=http://a:1,b=http://b:1",
    });
  });
});
