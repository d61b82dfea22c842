import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { buildConsole } from "../../scripts/console.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-bundle-"));
after(() => rmSync(dir, { recursive: true }));

it("rebuilds the console bundle only when a source changes, and keeps it if the build fails", () => {
  const output = join(dir, "bundle.out");
  const write = (name: string, text: string) => writeFileSync(join(dir, name), text);
  write("index.html", "<!doctype html>");
  write("icon.svg", "<svg/>");
  write("style.css", "a { color: red }");
  write("main.ts", "alert(1);");
  assert.equal(buildConsole(dir, output), true);

  write("main.test.ts", "// Tests are not part of the bundle.");
  assert.equal(buildConsole(dir, output), false);

  write("main.ts", "alert(2);");
  assert.equal(buildConsole(dir, output), true);

  const bundle = readFileSync(output, "utf8");
  write("main.ts", "alert(");
  assert.throws(() => buildConsole(dir, output), /cannot bundle/);
  assert.equal(readFileSync(output, "utf8"), bundle);
});
