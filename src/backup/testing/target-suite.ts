/** Contract tests that every backup target must pass. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { type BackupTarget, BackupTargetError, type ListedFile, NameTakenError, readAll } from "../target.ts";

export interface TargetSubject {
  /** Creates an empty target. */
  readonly fresh: () => Promise<BackupTarget>;
  /** A file size that exceeds the target's chunk size for both uploads and reads. */
  readonly largeBytes: number;
}

/** All files whose names start with `prefix`, sorted. */
export async function listAll(target: BackupTarget, prefix = ""): Promise<ListedFile[]> {
  const files = new Map<string, ListedFile>();
  const dirs = prefix.includes("/")
    ? []
    : (await target.directories()).filter((dir) => dir.startsWith(prefix));
  for (const one of [prefix, ...dirs.map((dir) => `${dir}/`)]) {
    for await (const page of target.scan(one)) for (const file of page) files.set(file.name, file);
  }
  return [...files.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text);

async function create(target: BackupTarget, name: string, text: string): Promise<void> {
  const bytes = bytesOf(text);
  await target.create(name, [bytes], bytes.length);
}

const textOf = async (target: BackupTarget, name: string): Promise<string> =>
  new TextDecoder().decode(await readAll(target, name));

/** Each byte depends on its offset, so that reordered chunks are detected. */
function* largeContent(totalBytes: number): Generator<Uint8Array> {
  const chunkBytes = 1_000_003;
  for (let at = 0; at < totalBytes; at += chunkBytes) {
    const chunk = new Uint8Array(Math.min(chunkBytes, totalBytes - at));
    for (let i = 0; i < chunk.length; i++) chunk[i] = ((at + i) * 2_654_435_761) >>> 24;
    yield chunk;
  }
}

export function targetSuite({ fresh, largeBytes }: TargetSubject): void {
  it("starts empty", async () => {
    const target = await fresh();
    assert.deepEqual(await listAll(target), []);
    assert.deepEqual(await listAll(target, "a/"), []);
  });

  it("lists names with their sizes in order", async () => {
    const target = await fresh();
    for (const name of ["b/two", "b/one", "a/three", "b-c/four"]) await create(target, name, name);
    const all = await listAll(target);
    assert.deepEqual(
      all.map(({ name, bytes }) => [name, bytes]),
      [
        ["a/three", 7],
        ["b-c/four", 8],
        ["b/one", 5],
        ["b/two", 5],
      ],
    );
    assert.deepEqual(await listAll(target, "b/"), all.slice(2));
    assert.deepEqual(await listAll(target, "b"), all.slice(1));
    assert.equal(await textOf(target, "b/one"), "b/one");
  });

  it("keeps to the prefix if the scan starts before it", async () => {
    const target = await fresh();
    for (const name of ["a/entries-1", "b/entries-1", "b/snapshot-1", "c/entries-1"])
      await create(target, name, name);
    const names: string[] = [];
    for await (const page of target.scan("b/entries-", { startAfter: "" }))
      names.push(...page.map(({ name }) => name));
    assert.deepEqual(names, ["b/entries-1"]);
  });

  it("scans a directory in order and lists the directories", async () => {
    const target = await fresh();
    assert.deepEqual(await target.directories(), []);
    for (const name of ["b/two", "b/one", "a/three", "b-c/four", "top"]) await create(target, name, name);
    assert.deepEqual(await target.directories(), ["a", "b", "b-c"]);
    const scanned = async (prefix: string) => {
      const files: string[] = [];
      for await (const page of target.scan(prefix))
        files.push(...page.map(({ name, bytes }) => `${name} ${bytes}`));
      return files;
    };
    assert.deepEqual(await scanned("b/"), ["b/one 5", "b/two 5"]);
    assert.deepEqual(await scanned("b/t"), ["b/two 5"]);
    assert.deepEqual(await scanned("none/"), []);
  });

  it("never replaces a file", async () => {
    const target = await fresh();
    await create(target, "a/file", "first");
    await assert.rejects(create(target, "a/file", "second"), (error) => {
      assert.ok(error instanceof NameTakenError);
      assert.match(error.message, /a\/file/);
      return true;
    });
    assert.equal(await textOf(target, "a/file"), "first");
    assert.equal((await listAll(target)).length, 1);
  });

  it("lets exactly one of several concurrent creates succeed", async () => {
    const target = await fresh();
    const texts = ["0", "1", "2", "3", "4", "5", "6", "7"];
    const done = await Promise.allSettled(texts.map((text) => create(target, "a/file", text)));
    const winners = texts.filter((_, at) => done[at]!.status === "fulfilled");
    assert.equal(winners.length, 1);
    assert.equal(await textOf(target, "a/file"), winners[0]);
    for (const result of done) {
      if (result.status === "rejected") assert.ok(result.reason instanceof NameTakenError, result.reason);
    }
  });

  it("round-trips a large file and does not replace it", async () => {
    const target = await fresh();
    await target.create("a/large", largeContent(largeBytes), largeBytes);
    assert.equal((await listAll(target))[0]!.bytes, largeBytes);
    const found = Buffer.from(await readAll(target, "a/large"));
    assert.ok(found.equals(Buffer.concat([...largeContent(largeBytes)])));
    const again = target.create("a/large", largeContent(largeBytes), largeBytes);
    await assert.rejects(again, NameTakenError);
  });

  it("does not expose interrupted uploads", async () => {
    const target = await fresh();
    const reason = new Error("the content failed");
    const broken = async function* (): AsyncGenerator<Uint8Array> {
      let left = 3;
      for (const chunk of largeContent(largeBytes)) {
        if (left-- === 0) throw reason;
        yield chunk;
      }
    };
    await assert.rejects(target.create("a/broken", broken(), largeBytes), reason);
    const stop = new AbortController();
    const stopped = async function* (): AsyncGenerator<Uint8Array> {
      for (const chunk of largeContent(largeBytes)) {
        yield chunk;
        stop.abort(reason);
      }
    };
    await assert.rejects(target.create("a/stopped", stopped(), largeBytes, stop.signal), reason);
    await assert.rejects(
      target.create("a/short", [bytesOf("short")], 6),
      /expected 6 bytes of content, got 5/,
    );
    assert.deepEqual(await listAll(target), []);
  });

  it("reports a missing file", async () => {
    const target = await fresh();
    await assert.rejects(readAll(target, "a/none"), (error) => {
      assert.ok(error instanceof BackupTargetError && error.isMissing, String(error));
      assert.match(error.message, /a\/none/);
      return true;
    });
  });

  it("removes files idempotently", async () => {
    const target = await fresh();
    await create(target, "a/one", "1");
    await create(target, "a/two", "2");
    assert.equal(await target.has("a/one"), true);
    await target.remove("a/one");
    await target.remove("a/one");
    assert.equal(await target.has("a/one"), false);
    assert.equal(await target.has("b/none"), false);
    assert.deepEqual(
      (await listAll(target)).map(({ name }) => name),
      ["a/two"],
    );
    await create(target, "a/one", "again");
    assert.equal(await textOf(target, "a/one"), "again");
  });
}
