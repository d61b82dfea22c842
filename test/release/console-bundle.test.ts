import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { buildConsole } from "../../scripts/console.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-bundle-"));
const dir = join(root, "console");
mkdirSync(dir);
after(() => rmSync(root, { recursive: true }));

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

  write("../shared.ts", "export const n = 1;");
  write("main.ts", 'import { n } from "../shared.ts"; alert(n);');
  assert.equal(buildConsole(dir, output), true);

  write("../shared.ts", "export const n = 2;");
  assert.equal(buildConsole(dir, output), true);

  const bundle = readFileSync(output, "utf8");
  write("main.ts", "alert(");
  assert.throws(() => buildConsole(dir, output), /cannot bundle/);
  assert.equal(readFileSync(output, "utf8"), bundle);
});
