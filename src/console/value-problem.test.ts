import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { problemOf } from "./value-problem.ts";

const kindOfProblem = async (key: string, value: string, before?: string) =>
  (await problemOf(key, value, before))?.kind;

describe("a value being saved", () => {
  it("is validated in the format of its previous value", async () => {
    assert.equal(await kindOfProblem("/a", '{"a": 1', '{"a": 1}'), "JSON");
    assert.equal(await kindOfProblem("/a", "[1, 2]", "[1]"), undefined);
    assert.equal(await kindOfProblem("/a", "a: 1\nb: [\n", "a: 1\nb: 2\n"), "YAML");
    assert.equal(await kindOfProblem("/a", "a: 1\nb: [1]\n", "a: 1\nb: 2\n"), undefined);
    // The previous value was neither JSON nor YAML.
    assert.equal(await kindOfProblem("/a", "{{ other }}", "{{ template }}"), undefined);
    assert.equal(await kindOfProblem("/a", "anything [", "some text"), undefined);
    assert.equal(await kindOfProblem("/a", "key: [", "key: ]\nbroken: before\n"), undefined);
  });

  it("is validated in the format of its key's extension", async () => {
    assert.equal(await kindOfProblem("/config.json", "text", "text"), "JSON");
    assert.equal(await kindOfProblem("/config.yml", "a: [", ""), "YAML");
    assert.equal(await kindOfProblem("/config.yaml", "just text"), undefined);
  });

  it("is validated in its apparent format when it is new", async () => {
    assert.equal(await kindOfProblem("/a", '{"a": }'), "JSON");
    assert.equal(await kindOfProblem("/a", "# settings\nname: x\nlist:\n  - [1\n"), "YAML");
    assert.equal(await kindOfProblem("/a", "10.0.0.1:8080"), undefined);
    assert.equal(await kindOfProblem("/a", "Dear all,\nnothing: [ to see"), undefined);
  });

  it("is checked quickly even for pathological input", async () => {
    const started = performance.now();
    assert.equal(await kindOfProblem("/a", `${"\n".repeat(100_000)}!`), undefined);
    assert.equal(await kindOfProblem("/a", `${" \n#\n".repeat(50_000)}!`), undefined);
    // This takes a few milliseconds.
    assert.ok(performance.now() - started < 5_000);
  });

  it("reports the position of a syntax error", async () => {
    const problem = await problemOf("/a.yaml", "a: 1\nb: [2\n");
    assert.match(problem!.text, /at line \d+, column \d+$/);
  });
});
