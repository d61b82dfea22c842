import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { EncryptedTarget } from "./encrypted-target.ts";
import { EntriesFileError } from "./entries-file.ts";
import { generateKeyFile, readKeys } from "./keys.ts";
import { BackupKeyError } from "./read-files.ts";
import { CorruptSnapshotError } from "./read-snapshot.ts";
import { BackupTargetError, readAll } from "./target.ts";
import { MemoryTarget } from "./testing/memory-target.ts";
import { targetSuite } from "./testing/target-suite.ts";
import { keysFrom } from "./testing/test-keys.ts";
import { encodeTimelineFile } from "./timeline-file.ts";

const [textA, textB] = [await generateKeyFile(), await generateKeyFile()];
const [a, b] = [await keysFrom(textA), await keysFrom(textB)];

const timeline = "20261223T120000Z-00000001";
const numbers = (count: number) => `-${"1".padStart(16, "0")}`.repeat(count);
const [snapshot, entries] = [`${timeline}/snapshot${numbers(3)}.db`, `${timeline}/entries${numbers(4)}.log`];
/** Two chunks of the age format. */
const content = new Uint8Array(Buffer.alloc(70_000, "marker"));

function setKeyId(stored: MemoryTarget, keyId: string | undefined): void {
  const info = { clusterId: "1", memberId: "2", memberName: "m", beginMs: 0, parent: undefined, keyId };
  stored.files.set(`${timeline}/timeline.json`, encodeTimelineFile(info));
}

/** A timeline whose snapshot and entries file are encrypted with key A. */
async function encrypted(stored = new MemoryTarget()): Promise<MemoryTarget> {
  setKeyId(stored, a.ids[0]);
  for (const name of [snapshot, entries])
    await new EncryptedTarget(stored, a).create(name, [content], content.length);
  return stored;
}

describe("backup keys", () => {
  it("ignores comments, blank lines and CRLF, and prints the ID in a new file", async () => {
    const keys = await keysFrom("\r\n", textB.replaceAll("\n", "\r\n"), "\n# old\n", textA);
    assert.deepEqual(keys.ids, [b.ids[0], a.ids[0]]);
    assert.match(textA, new RegExp(`^# .* ${a.ids[0]}\nAGE-SECRET-KEY-1\\w{58}\n$`));
  });

  it("rejects a missing, empty or invalid file without quoting a secret", async () => {
    await assert.rejects(readKeys("no-such.key"), /cannot read the backup key file: .*no-such\.key/);
    await assert.rejects(keysFrom("# nothing\n"), /has no backup key/);
    const mistyped = textB.replace(/.\n$/, (end) => (end[0] === "Q" ? "P" : "Q"));
    await assert.rejects(keysFrom(textA, mistyped), (error: Error) => {
      assert.match(error.message, /backup\.key:4: invalid backup key/);
      assert.ok(!error.message.toUpperCase().includes(mistyped.slice(-30)) && error.cause === undefined);
      return true;
    });
  });
});

describe("EncryptedTarget", () => {
  targetSuite({
    largeBytes: 3_100_000,
    async fresh() {
      const stored = new MemoryTarget();
      // The suite expects the sizes of the contents. age adds a header, and a tag to every 64 KiB.
      const plainBytes = (bytes: number) => bytes - 184 - 16 * Math.ceil((bytes - 184) / 65_552);
      async function* scan(prefix: string) {
        for await (const page of stored.scan(prefix))
          yield page.map(({ name, bytes }) => ({ name, bytes: plainBytes(bytes) }));
      }
      return Object.assign(new EncryptedTarget(stored, a), { scan });
    },
  });

  it("encrypts with the first key and decrypts with any, whatever the chunk sizes", async () => {
    class Trickling extends MemoryTarget {
      override async *read(name: string) {
        const bytes = this.files.get(name)!;
        for (let at = 0; at < 300; at += 5) yield bytes.subarray(at, at + 5);
        yield bytes.subarray(300);
      }
    }
    const stored = await encrypted(new Trickling());
    assert.ok(!Buffer.from(stored.files.get(snapshot)!).includes("marker"));
    const rotated = new EncryptedTarget(stored, await keysFrom(textB, textA));
    assert.deepEqual(await readAll(rotated, snapshot), content);
    await rotated.create("a/new", [content], content.length);
    assert.deepEqual(await readAll(new EncryptedTarget(stored, b), "a/new"), content);
  });

  it("names the missing key instead of reporting corruption", async () => {
    const stored = await encrypted();
    for (const keys of [undefined, b]) {
      await assert.rejects(readAll(new EncryptedTarget(stored, keys), snapshot), (error: Error) => {
        return error instanceof BackupKeyError && error.message.includes(`encrypted with key ${a.ids[0]}`);
      });
    }
  });

  it("decrypts although the metadata is wrong or lost", async () => {
    const stored = await encrypted();
    setKeyId(stored, b.ids[0]);
    assert.deepEqual(await readAll(new EncryptedTarget(stored, a), snapshot), content);
    stored.files.delete(`${timeline}/timeline.json`);
    assert.deepEqual(await readAll(new EncryptedTarget(stored, a), snapshot), content);
  });

  it("reports a modified, truncated or substituted file as corrupt", async () => {
    const stored = await encrypted();
    const target = new EncryptedTarget(stored, a, true);
    for (const [name, type] of [
      [snapshot, CorruptSnapshotError],
      [entries, EntriesFileError],
    ] as const) {
      const intact = stored.files.get(name)!;
      const modified = [0, 40, 150, 170, 1000, intact.length - 1].map((at) =>
        intact.with(at, intact[at]! ^ 1),
      );
      const truncated = [0, 10, 100, 198, 198 + 65_552, -1].map((end) => intact.subarray(0, end));
      for (const bytes of [...modified, ...truncated, content]) {
        stored.files.set(name, bytes);
        await assert.rejects(readAll(target, name), type);
      }
    }
  });

  it("reads an unencrypted timeline with a key only if that is allowed", async () => {
    const stored = new MemoryTarget();
    stored.files.set(snapshot, content);
    await assert.rejects(readAll(new EncryptedTarget(stored, a), snapshot), /--allow-plaintext/);
    setKeyId(stored, undefined);
    await assert.rejects(readAll(new EncryptedTarget(stored, a), snapshot), /--allow-plaintext/);
    assert.deepEqual(await readAll(new EncryptedTarget(stored, a, true), snapshot), content);
  });

  it("passes on a failure of the target in mid-file, and closes an abandoned read", async () => {
    const failure = new BackupTargetError("connection lost");
    let open = 0;
    class Failing extends MemoryTarget {
      override async *read(name: string) {
        open++;
        try {
          yield* super.read(name);
          for (let i = 0; name === entries && i < 100; i++) yield content;
          if (name === snapshot) throw failure;
        } finally {
          open--;
        }
      }
    }
    const target = new EncryptedTarget(await encrypted(new Failing()), a);
    await assert.rejects(readAll(target, snapshot), failure);
    for await (const _ of target.read(entries)) break;
    assert.equal(open, 0);
  });

  it("reads no more content after an upload has failed", async () => {
    const failure = new BackupTargetError("the target is full");
    const full = Object.assign(new MemoryTarget(), { create: () => Promise.reject(failure) });
    let isReading = false;
    async function* slow() {
      isReading = true;
      try {
        for (;;) yield await nextIteration(content);
      } finally {
        isReading = false;
      }
    }
    await assert.rejects(new EncryptedTarget(full, a).create(snapshot, slow(), 1e9), failure);
    assert.equal(isReading, false);
  });

  it("yields to the event loop within one large chunk, in both directions", async () => {
    const target = new EncryptedTarget(new MemoryTarget(), a);
    const large = new Uint8Array(2 * 1024 * 1024);
    let iterations = 0;
    let immediate = setImmediate(function count() {
      iterations++;
      immediate = setImmediate(count);
    });
    /** The largest number of bytes that arrive within one iteration. */
    async function largestBurst(chunks: AsyncIterable<Uint8Array>): Promise<number> {
      const bytes = new Map<number, number>();
      for await (const { length } of chunks) bytes.set(iterations, (bytes.get(iterations) ?? 0) + length);
      return Math.max(...bytes.values());
    }
    const bursts: number[] = [];
    const sink = Object.assign(new MemoryTarget(), {
      create: async (_: string, chunks: never) => void bursts.push(await largestBurst(chunks)),
    });
    try {
      await new EncryptedTarget(sink, a).create(snapshot, [large], large.length);
      await target.create(snapshot, [large], large.length);
      bursts.push(await largestBurst(target.read(snapshot)));
    } finally {
      clearImmediate(immediate);
    }
    assert.ok(Math.max(...bursts) < 300_000, String(bursts));
  });
});
