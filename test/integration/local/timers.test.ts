/** Keeps docs/internals/timers.md true: a timer that an idle member always has must be listed there. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { EtcdCluster } from "../../../src/embed/cluster/cluster.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { repository } from "../../framework/paths.ts";

const page = readFileSync(join(repository, "docs/internals/timers.md"), "utf8");
const rows = page.split("\n").filter((line) => line.startsWith("|"));
const listed = new Set(rows.join().match(/(?<=`)[\w/-]+\.ts(?=`)/g));

/** These files start timers for their callers. */
const clocks = ["lib/io-aware-timer.ts", "lib/runtime/system-clock.ts", "embed/cluster/local-member.ts"];

/** Returns the file below `src` that is starting a timer, if any. */
function callingFile(): string | undefined {
  const stack = new Error().stack!.replaceAll("\\", "/");
  return stack.match(/(?<=\/src\/)(?!.*\/src\/)[\w/-]+\.ts/g)?.find((file) => !clocks.includes(file));
}

/** Tracks the running timers and their files, until `stop` is called. */
function trackTimers() {
  const { setTimeout, setInterval, clearTimeout, clearInterval } = globalThis;
  const running = new Map<unknown, string | undefined>();

  const tracked =
    (start: typeof setTimeout, isRepeated: boolean) =>
    (callback: (...args: unknown[]) => void, delayMs?: number, ...args: unknown[]) => {
      const timer = start(() => {
        if (!isRepeated) running.delete(timer);
        callback(...args);
      }, delayMs);
      running.set(timer, callingFile());
      return timer;
    };
  const clear = (timer: Parameters<typeof clearTimeout>[0]) => {
    running.delete(timer);
    clearTimeout(timer);
  };
  Object.assign(globalThis, {
    setTimeout: tracked(setTimeout, false),
    setInterval: tracked(setInterval as typeof setTimeout, true),
    clearTimeout: clear,
    clearInterval: clear,
  });

  return {
    files: () => new Set([...running.values()].filter((file) => file !== undefined)),
    stop: () => void Object.assign(globalThis, { setTimeout, setInterval, clearTimeout, clearInterval }),
  };
}

describe("the list of timers", () => {
  it("names only files that exist", () => {
    for (const file of listed) assert.ok(existsSync(join(repository, "src", file)), file);
  });

  it("has every timer of an idle cluster", async () => {
    const timers = trackTimers();
    const cluster = await EtcdCluster.start({ members: 2, heartbeatIntervalMs: 20, electionTimeoutMs: 600 });
    try {
      assert.ok(timers.files().has("state/storage.ts"), "no timer was tracked");

      // The timeouts of the start end by themselves.
      const unlisted = () => [...timers.files()].filter((file) => !listed.has(file));
      await eventually("only listed timers remain", () => unlisted().length === 0).catch(() =>
        assert.deepEqual(unlisted(), []),
      );
    } finally {
      timers.stop();
      await cluster.close();
    }
  });
});
