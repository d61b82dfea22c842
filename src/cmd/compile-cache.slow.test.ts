import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { fileURLToPath } from "node:url";

const isNode = !("bun" in process.versions || "deno" in process.versions);
const script = `
  require(process.argv[1]).enableCompileCache(process.argv[2]);
  console.log(require("node:module").getCompileCacheDir() ?? "");`;

/** Returns the directory that Node uses as its cache, or "". */
function cacheAfter(context, prepare) {
  const code = mkdtempSync(join(tmpdir(), "etclite-code-"));
  context.after(() => rmSync(code, { recursive: true, force: true }));
  prepare(code, join(code, "compile-cache"));

  const module = fileURLToPath(new URL("npm/compile-cache.cjs", import.meta.url));
  const used = execFileSync(process.execPath, ["--eval", script, module, code], {
    env: {},
    encoding: "utf8",
  });
  return used.trim().replace(code, "");
}

function mkdirWithMode(dir, mode) {
  mkdirSync(dir);
  chmodSync(dir, mode);
}

const otherUserId = 65_534;
const unsafe = {
  "others can write the code's directory": (code) => chmodSync(code, 0o1777),
  "the group can write the code's directory": (code) => chmodSync(code, 0o775),
  "others can write it": (_, cache) => mkdirWithMode(cache, 0o777),
  "others can enter it": (_, cache) => mkdirWithMode(cache, 0o755),
  "it is a file": (_, cache) => writeFileSync(cache, ""),
  "it is a link": (code, cache) => {
    mkdirWithMode(join(code, "target"), 0o700);
    symlinkSync("target", cache);
  },
  ...(process.getuid?.() === 0 && {
    "another user owns the code": (code) => chownSync(code, otherUserId, otherUserId),
    "another user owns it": (_, cache) => {
      mkdirWithMode(cache, 0o700);
      chownSync(cache, otherUserId, otherUserId);
    },
  }),
};

const skip = (!isNode || process.platform === "win32") && "only Node on POSIX systems has the cache";

describe("the package's cache of compiled code", { skip }, () => {
  it("is beside the code", (context) => {
    assert.match(
      cacheAfter(context, () => {}),
      /\/compile-cache\//,
    );
  });

  for (const [name, prepare] of Object.entries(unsafe)) {
    it(`is not used if ${name}`, (context) => {
      assert.equal(cacheAfter(context, prepare), "");
    });
  }
});
