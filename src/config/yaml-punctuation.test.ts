import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { checkIgnoredSettings } from "./ignored-settings.ts";
import { loadInvalidYaml, loadYaml } from "./testing/load.ts";

describe("YAML's punctuation in a configuration file", () => {
  it("does not join a comment with the next key", async () => {
    const { error } = await loadInvalidYaml('{\n"name": "a",\n// moved\n"data-dir": "b"\n}');
    assert.match(error, /^c\.yml:3:1: an unquoted key must be on one line/);
  });

  it("keeps the meaning that it has to etcd", async () => {
    for (const text of [
      "name: !x a",
      "name: &x a",
      '{"name": "a",\n// one\n// two\n}',
      "name: a\n? b\n  c\n: d",
    ]) {
      const { config } = await loadYaml(text);
      assert.equal(config.name, "a", text);
      checkIgnoredSettings(config);
    }
  });

  it("stops a new member if it takes a part of a setting of etclite's own", async () => {
    for (const [value, problem, backupTo] of [
      ["!include target", /"backup-to" is ignored.* is a tag/, ""],
      ["&x7Gq", /backup-to: .* anchor, which no alias uses/, ""],
      ["&target /mnt/a", /backup-to: .* anchor, which no alias uses/, "/mnt/a"],
    ]) {
      const { config } = await loadYaml(`backup-to: ${value}`);
      assert.throws(() => checkIgnoredSettings(config), problem);
      assert.equal(config.backupTo, backupTo);
    }

    for (const text of ["backup-to: !!str /mnt/a", "backup-to: &a /mnt/a\nx: *a"])
      checkIgnoredSettings((await loadYaml(text)).config);
  });

  it("does not make the argument of a tag root's token", async () => {
    const { error } = await loadInvalidYaml("auth-token: !env THE_NAME_OF_A_VARIABLE_WITH_THE_TOKEN");
    assert.match(error, /auth-token: .* is a tag/);
  });
});
