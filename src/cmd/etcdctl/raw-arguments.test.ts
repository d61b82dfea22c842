import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { rawArguments } from "./raw-arguments.ts";
import { bytesOf } from "./words.ts";

describe("raw command-line bytes", () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-words-"));
  const path = join(dir, "cmdline");
  after(() => rmSync(dir, { recursive: true }));

  /** Writes a fake /proc/self/cmdline and recovers the arguments from their lossy UTF-8 decoding. */
  function given(...words: Buffer[]): readonly string[] | undefined {
    const all = [Buffer.from("etclite"), Buffer.from("ctl"), ...words];
    writeFileSync(path, Buffer.concat(all.flatMap((arg) => [arg, Buffer.of(0)])));
    return rawArguments(
      words.map((arg) => arg.toString()),
      path,
    );
  }

  it("are recovered exactly", () => {
    const words = ["a\xff", "a\xfe", "", "\xc3\xbc\xff", "\xef\xbf\xbd"].map((arg) =>
      Buffer.from(arg, "latin1"),
    );
    assert.deepEqual(
      given(...words)?.map((arg) => Buffer.from(bytesOf(arg))),
      words,
    );
  });

  it("are not guessed if the OS provides none or different ones", () => {
    writeFileSync(path, "etclite\0ctl\0get\0a\xff\0", "latin1");
    assert.equal(rawArguments(["get", "b\ufffd"], path), undefined);
    assert.equal(rawArguments(["get", "a\ufffd"], join(dir, "none")), undefined);
    assert.deepEqual(rawArguments(["get", "a"], join(dir, "none")), ["get", "a"]);
  });
});
