import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fieldOfFlag } from "./config.ts";
import { formerSettings } from "./former-settings.ts";
import { configFromObject } from "./from-object.ts";
import { variableOf } from "./option.ts";
import { load, loadInvalid, loadInvalidYaml, loadValid } from "./testing/load.ts";

for (const [flag, advice] of Object.entries(formerSettings)) {
  describe(`the former setting ${flag}`, () => {
    const variable = variableOf(flag);

    it("stops the start as a flag", async () => {
      assert.equal(fieldOfFlag(flag), undefined);
      assert.deepEqual(await load({ args: [`--${flag}=1`] }), {
        kind: "usage",
        message: `flag provided but not defined: -${flag}`,
        advice: `--${flag} no longer exists: ${advice}`,
      });
    });

    it("stops the start as a variable, unless that is empty", async () => {
      const { error } = await loadInvalid({ env: { [variable]: "false" } });
      assert.equal(error, `${variable} no longer exists: ${advice}`);

      await loadValid({ env: { [variable]: "" } });
    });

    it("stops the start as a key", async () => {
      const { error } = await loadInvalidYaml(`name: a\n${flag}: false`);
      assert.equal(error, `c.yml:2:1: "${flag}" no longer exists: ${advice}`);
    });

    it("stops an embedded server", () => {
      const field = flag.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());
      const message = `"${field}" no longer exists: ${advice}`;
      assert.throws(() => configFromObject({ [field]: 1 }), { message });
    });
  });
}
