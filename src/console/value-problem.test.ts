import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { problemOf } from "./value-problem.ts";

const kindOfProblem = async (key: string, value: string, before?: string) =>
  (await problemOf(key, value, before))?.kind;

describe("a value that is saved", () => {
  it("has a problem when it is no longer what it was", async () => {
    assert.equal(await kindOfProblem("/a", '{"a": 1', '{"a": 1}'), "JSON");
    assert.equal(await kindOfProblem("/a", "[1, 2]", "[1]"), undefined);
    assert.equal(await kindOfProblem("/a", "a: 1\nb: [\n", "a: 1\nb: 2\n"), "YAML");
    assert.equal(await kindOfProblem("/a", "a: 1\nb: [1]\n", "a: 1\nb: 2\n"), undefined);
    // The previous value was neither JSON nor YAML.
    assert.equal(await kindOfProblem("/a", "{{ other }}", "{{ template }}"), undefined);
    assert.equal(await kindOfProblem("/a", "anything [", "some text"), undefined);
    assert.equal(await kindOfProblem("/a", "key: [", "key: ]\nbroken: before\n"), undefined);
  });

  it("is what its key says", async () => {
    assert.equal(await kindOfProblem("/config.json", "text", "text"), "JSON");
    assert.equal(await kindOfProblem("/config.yml", "a: [", ""), "YAML");
    assert.equal(await kindOfProblem("/config.yaml", "just text"), undefined);
  });

  it("is what it looks like when it is new", async () => {
    assert.equal(await kindOfProblem("/a", '{"a": }'), "JSON");
    assert.equal(await kindOfProblem("/a", "# settings\nname: x\nlist:\n  - [1\n"), "YAML");
    assert.equal(await kindOfProblem("/a", "10.0.0.1:8080"), undefined);
    assert.equal(await kindOfProblem("/a", "Dear all,\nnothing: [ to see"), undefined);
  });

  it("is looked at quickly, whatever it is", async () => {
    const started = performance.now();
    assert.equal(await kindOfProblem("/a", `${"\n".repeat(100_000)}!`), undefined);
    assert.equal(await kindOfProblem("/a", `${" \n#\n".repeat(50_000)}!`), undefined);
    // This takes a few milliseconds.
    assert.ok(performance.now() - started < 5_000);
  });

  it("has a problem with a place", async () => {
    const problem = await problemOf("/a.yaml", "a: 1\nb: [2\n");
    assert.match(problem!.text, /at line \d+, column \d+$/);
  });
});
