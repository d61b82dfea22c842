import assert from "node:assert/strict";
import { lstatSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { readContextFile, writeContextFile } from "./context-document.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-contexts-"));
after(() => rmSync(dir, { recursive: true }));
const path = join(dir, "ctl.yaml");

function read(text: string) {
  writeFileSync(path, text);
  return readContextFile(path);
}

const withPassword = (password: string) => `contexts:\n  lab:\n    password: ${password}\n`;

describe("the file of contexts", () => {
  it("keeps every value as it is typed, also when it is rewritten", async () => {
    for (const password of ["004711", "1e3", "0x1F", "1.10", "null", "~", "True", "12345678901234567890"]) {
      const { contexts, document } = await read(withPassword(password));
      assert.equal(contexts.get("lab")!.get("password"), password);

      await writeContextFile(path, document);
      assert.equal(readFileSync(path, "utf8"), withPassword(password));
    }
  });

  it("keeps the values that refer to the current name when that changes", async () => {
    const { document } = await read("current-context: &c a\ncontexts:\n  a: { user: *c }\n  b: {}\n");
    document.set("current-context", "b");
    await writeContextFile(path, document);

    const { current, contexts } = await readContextFile(path);
    assert.deepEqual([current, contexts.get("a")!.get("user")], ["b", "a"]);
  });

  it("rejects a name that a tag has made something other than text", async () => {
    await assert.rejects(read("contexts:\n  !!binary YQ==: {}\n"), /ctl\.yaml:2:\d+: expected "key: value"/);
  });

  it("does not print the values that a stray quote has made part of a key", async () => {
    await assert.rejects(read('{"contexts: {a: {password: hunter}}": {}}'), /unknown key "contexts:\.\.\.",/);
  });

  it("gives the position of a password that needs quotes, and never prints it", async () => {
    const typed = [
      "@hunter",
      "*hunter",
      "&hunter",
      "!hunter",
      "[hunter]",
      "{hunter}",
      '"\\hunter"',
      "|hunter",
    ];
    const inBraces = ["{ password: a,hunter }", "{ password:hunter }"];
    const files = [
      ...typed.map(withPassword),
      ...inBraces.map((flags) => `contexts:\n  lab:\n    ${flags}\n`),
    ];

    for (const text of files) {
      await assert.rejects(read(text), ({ message }: Error) => {
        assert.match(message, /ctl\.yaml:3:\d+: .*quotes/);
        assert.doesNotMatch(message, /unter/);
        return true;
      });
    }
  });

  it("names an unknown key, unless it only holds an anchor", async () => {
    await assert.rejects(read("current_context: lab\n"), /:1:1: unknown key "current_context"/);

    const { contexts } = await read("shared: &urls [a, b]\ncontexts:\n  lab: { endpoints: *urls }\n");
    assert.equal(contexts.get("lab")!.get("endpoints"), "a,b");
  });

  it("may be empty, and then takes a new context", async () => {
    for (const text of ["", "# none\n", "---\n", "current-context:\ncontexts:\n"]) {
      const { contexts, current, document } = await read(text);
      assert.deepEqual([contexts.size, current], [0, undefined]);

      document.setIn(["contexts", "lab"], { user: "a" });
      await writeContextFile(path, document);
      assert.equal((await readContextFile(path)).contexts.get("lab")!.get("user"), "a");
    }
  });

  it("never loses its current context", async () => {
    assert.equal((await read("# Mine.\rcurrent-context: a\rcontexts:\r  a: {}\r")).current, "a");
    assert.equal((await read("current-context:\ncontexts:\n  a: {}\n")).current, "");
  });

  it("stays a link", { skip: process.platform === "win32" && "needs symbolic links" }, async () => {
    const link = join(dir, "link.yaml");
    const { document } = await read(withPassword("a"));
    symlinkSync(path, link);

    document.set("current-context", "lab");
    await writeContextFile(link, document);
    assert.ok(lstatSync(link).isSymbolicLink());
    assert.equal((await readContextFile(path)).current, "lab");
  });
});
