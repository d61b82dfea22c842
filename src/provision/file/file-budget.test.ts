import assert from "node:assert/strict";
import { mkdtempSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { readFiles } from "./read-files.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-budget-"));
after(() => rmSync(dir, { recursive: true }));

const mebibyte = 1024 * 1024;
const oneMebibyte = { bytes: () => mebibyte, makeRoom() {} };
const tooLarge = /: the file needs more than the \d MiB of memory that are available: import smaller files/;

function fileOf(content: string | Uint8Array, name = "keys"): string {
  const path = join(dir, name);
  writeFileSync(path, content);
  return path;
}

const read = (content: string | Uint8Array) => readFiles([fileOf(content)], {}, undefined, oneMebibyte);
const oneKey = (value: string) => JSON.stringify([{ key: "/a", value }]);
const entries = (count: number, prefix = "/") =>
  Array.from({ length: count }, (_, at) => ({ key: prefix + at, value: "" }));

/** Reading such a file fails, because its zeros are no text. */
function sparseFile(start: string | Uint8Array, bytes: number): string {
  const path = fileOf(start);
  truncateSync(path, bytes);
  return path;
}

describe("a file of keys with 1 MiB of spare memory", () => {
  it("may take almost half of it with large values", async () => {
    const value = "a,".repeat(250_000);
    for (const text of [oneKey(value), `\ufeff${oneKey(value)}`]) await read(text);
    await read(Buffer.from(`\ufeff${oneKey("v".repeat(250_000))}`, "utf16le"));
  });

  it("is rejected by its size before it is read", async () => {
    await assert.rejects(readFiles([sparseFile("[", 600_000)], {}, undefined, oneMebibyte), tooLarge);

    const unread = async (check) => {
      check({ bytes: 600_000, head: Buffer.from("["), isPipe: false });
      assert.fail("the file was read");
    };
    await assert.rejects(readFiles(["-"], {}, unread, oneMebibyte), tooLarge);
  });

  it("gives up its bytes once they are decoded", async () => {
    const bytes = new TextEncoder().encode(oneKey("v".repeat(400_000)));
    const { keys } = await readFiles(["-"], {}, async () => bytes, oneMebibyte);
    assert.deepEqual([bytes.length, keys[0].value.length], [0, 400_000]);
  });

  it("has a lower limit as a pipe", async () => {
    const bytes = Buffer.from(oneKey("v".repeat(400_000)));
    const pipe = async (check) => {
      check({ bytes: bytes.length, head: bytes, isPipe: true });
      return bytes;
    };
    await assert.rejects(readFiles(["-"], {}, pipe, oneMebibyte), tooLarge);
  });

  it("has a lower limit with a character beyond ASCII, before it is decoded", async () => {
    await assert.rejects(read(`${oneKey("ж".padEnd(400_000))}\0`), tooLarge);
  });

  it("has a lower limit with values that are copied, but only in proportion to them", async () => {
    const value = "v".repeat(500_000);
    for (const content of [
      [{ key: "/a", value: `\n${value}` }],
      [{ key: "YQ==", value, encoding: "base64" }],
      { kvs: [{ key: "YQ==", mod_revision: 2, value }] },
      { keys: { "/a": [value] } },
    ]) {
      await assert.rejects(read(JSON.stringify(content)), tooLarge);
    }
    await read(JSON.stringify({ keys: { "/a": "\n", "/b": value } }));
  });

  it("is rejected by the number of its keys, in every form", async () => {
    const forms = [
      (keys) => keys,
      (keys) => ({ keys }),
      (keys) => ({ keys: Object.fromEntries(keys.map(({ key, value }) => [key, value])) }),
    ];
    for (const form of forms) {
      await read(JSON.stringify(form(entries(2_000))));
      await assert.rejects(read(JSON.stringify(form(entries(3_000)))), tooLarge);
    }
  });

  it("has fewer keys with nested values", async () => {
    const keys = Object.fromEntries(entries(2_000).map(({ key }) => [key, []]));
    await assert.rejects(read(JSON.stringify({ keys })), tooLarge);
  });

  it("leaves memory for the plan of the earlier files", async () => {
    const paths = ["/a", "/b"].map((prefix, at) => fileOf(JSON.stringify(entries(2_000, prefix)), `${at}`));
    await assert.rejects(readFiles(paths, {}, undefined, oneMebibyte), tooLarge);
  });

  it("is rejected by the number of its tokens as YAML", async () => {
    const yaml = (count: number) => entries(count).map(({ key }) => `- key: ${key}\n  value: v\n`);
    await read(yaml(200).join(""));
    await assert.rejects(read(yaml(400).join("")), /as YAML, the file needs more .*: write it as JSON/);
  });
});

describe("the first bytes of a large file", () => {
  const readLarge = (start: string | Uint8Array) =>
    readFiles([sparseFile(start, 50 * mebibyte)], {}, undefined, oneMebibyte);

  it("select the limit of YAML", async () => {
    await assert.rejects(readLarge("keys:\n"), /YAML is limited to 16 MiB/);
  });

  it("may be those of JSON in any encoding, or only white space", async () => {
    for (const start of ["\ufeff\n[", Buffer.from("\ufeff {", "utf16le"), " ".repeat(100_000)]) {
      await assert.rejects(readLarge(start), tooLarge);
    }
  });
});
