/** A repair that is ended or killed, and the calls that wait for one. */
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, it } from "node:test";
import { TimeoutError } from "../../../src/client/client-error.ts";
import * as auth from "../../../src/client/methods/auth.ts";
import { configFromObject } from "../../../src/config/from-object.ts";
import { KilledRepairs } from "../../../src/datadir/killed-repairs.ts";
import { dirsOf, names, storesDirOf } from "../../../src/datadir/layout.ts";
import { callbackLogger } from "../../../src/embed/callback-logger.ts";
import { Etcd } from "../../../src/embed/index.ts";
import { StoreProcess } from "../../../src/embed/testing/store-process.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { superviseMember } from "../../../src/member/supervise-member.ts";
import { withSiteIn } from "../../../src/recovery/rebuild/perform.ts";
import { surveyWal } from "../../../src/recovery/rebuild/survey-wal.ts";
import { nodeDisk } from "../../../src/runtime/disk/disk.ts";
import { holdProcess } from "../../../src/runtime/process/lifetime.ts";
import { simulateReboot } from "../../framework/corrupt-files.ts";
import { SkippingClock } from "./injected-host.ts";
import { attemptMessage, MemberWithBackup, utl } from "./member-with-backup.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-interrupted-"));
after(() => rmSync(root, { recursive: true, force: true }));
const slow = { timeout: 120_000 };

const defaults = { recovery: "default", backupTo: "" } as const;
const repairedMessage = "repaired the database";
const killedMessage = "probably because of the memory limit";

/** Holds a repair when it opens the WAL for its new database, until this object is disposed of. */
class HeldRepair implements Disposable {
  readonly #reached = Promise.withResolvers<void>();
  readonly #released = Promise.withResolvers<void>();
  readonly #open = nodeDisk.open;
  readonly reached = this.#reached.promise;

  constructor({ dataDir }: MemberWithBackup) {
    const staging = join(storesDirOf(dataDir), names.repairing);
    nodeDisk.open = async (path, mode) => {
      if (path.endsWith(".wal") && existsSync(staging)) {
        this.#reached.resolve();
        await this.#released.promise;
      }
      return this.#open(path, mode);
    };
  }

  [Symbol.dispose](): void {
    nodeDisk.open = this.#open;
    this.#released.resolve();
  }
}

/** Advances the clock of the calls' deadlines, until the result is disposed of. */
function skipForCalls(durationMs: number): Disposable {
  const { now } = performance;
  performance.now = () => now.call(performance) + durationMs;
  return { [Symbol.dispose]: () => (performance.now = now) };
}

/** Makes the timers of the calls' default time limit fire at once, until the result is disposed of. */
function firingEarly(): Disposable {
  const real = globalThis.setTimeout;
  const early = (callback: () => void, delayMs = 0) => real(callback, delayMs > 10_000 ? 0 : delayMs);
  globalThis.setTimeout = early as typeof setTimeout;
  return { [Symbol.dispose]: () => (globalThis.setTimeout = real) };
}

async function withOneKey(): Promise<MemberWithBackup> {
  const site = new MemberWithBackup(root);
  await using etcd = await site.start(defaults);
  await etcd.client.kv.put("a", "value of a");
  return site;
}

/** The next start serves, and then stops for a repair. */
async function withCorruptValue(): Promise<MemberWithBackup> {
  const site = await withOneKey();
  site.corruptValue("a");
  await simulateReboot(site.database);
  return site;
}

async function killTwice({ dataDir }: MemberWithBackup): Promise<void> {
  const repairs = new KilledRepairs(storesDirOf(dataDir));
  for (let count = 0; count < 2; count++) {
    await new Promise<void>(
      (hasStarted) => void repairs.track("repair", () => new Promise(() => hasStarted())),
    );
  }
}

function recordLog() {
  const lines: string[] = [];
  const has = (text: string) => lines.some((line) => line.includes(text));
  const until = (text: string) => eventually(`the log has "${text}"`, () => has(text));
  return { has, until, onLog: (line: string) => void lines.push(line) };
}

const valueOfA = async (etcd: Pick<Etcd, "client">) => (await etcd.client.kv.get("a"))?.value;

/** Reads the corrupt value, and advances the clock until the member has stopped for it. */
async function provokeRepair(
  etcd: Pick<Etcd, "client">,
  log: ReturnType<typeof recordLog>,
  clock: SkippingClock,
): Promise<void> {
  await assert.rejects(valueOfA(etcd));
  await eventually("the repair starts", () => {
    if (!log.has(attemptMessage)) clock.skip(1_000);
    return log.has(attemptMessage);
  });
}

describe("a repair that is closed", () => {
  it("can neither read the WAL, nor write or complete its new database", slow, async () => {
    const { dataDir } = await withOneKey();
    const stopping = new AbortController();
    const withSite = withSiteIn(dirsOf(configFromObject({ dataDir })), stopping.signal);

    await withSite(async (site) => {
      const staged = site.stage(async (staging) => {
        const backend = await staging.createBackend();
        const batch = { ...backend.position, versions: [], meta: [] };
        stopping.abort(new Error("closed"));

        await assert.rejects(async () => backend.write(batch));
        await assert.rejects(surveyWal(site.files), /closed/);
        await backend.close();
      });
      await assert.rejects(staged, (error) => error === stopping.signal.reason);
    });
  });

  it("leaves the old files, and counts neither as failed nor as killed", slow, async () => {
    const site = await withCorruptValue();
    const { ino } = statSync(site.database);
    const entries = readdirSync(storesDirOf(site.dataDir));

    for (let count = 0; count < 2; count++) {
      const log = recordLog();
      using held = new HeldRepair(site);
      const etcd = await site.start({ ...defaults, onLog: log.onLog });
      await eventually("the repair starts", () => log.has(attemptMessage));
      await held.reached;

      const closed = etcd.close();
      await new Promise(setImmediate);
      held[Symbol.dispose]();
      await closed;

      assert.equal(statSync(site.database).ino, ino);
      assert.deepEqual(readdirSync(storesDirOf(site.dataDir)), entries);
      assert.ok(!log.has("cannot repair"));
    }

    const log = recordLog();
    using clock = new SkippingClock();
    await using etcd = await site.start({ ...defaults, onLog: log.onLog });
    clock.skip(15_000);
    await log.until(repairedMessage);
    assert.equal(await valueOfA(etcd), "value of a");
  });
});

describe("after two kills during a repair", () => {
  it("a member that can serve its old data does not stop", slow, async () => {
    const site = await withCorruptValue();
    await killTwice(site);

    const log = recordLog();
    await using _etcd = await site.start({ ...defaults, onLog: log.onLog });
    await log.until(killedMessage);
    assert.ok(!log.has(attemptMessage));
  });

  it("a start frees the disk space of the incomplete copy", slow, async () => {
    const site = await withOneKey();
    const copy = join(storesDirOf(site.dataDir), names.repairing);
    cpSync(dirname(site.database), copy, { recursive: true });

    await using _etcd = await site.start(defaults);
    assert.ok(!existsSync(copy));
  });

  it("any other halts, and tries again an hour later", slow, async () => {
    const site = await withOneKey();
    site.zeroDatabaseHeader();
    await killTwice(site);

    const log = recordLog();
    using clock = new SkippingClock();
    const stopping = new AbortController();
    const anyPort = "http://127.0.0.1:0";
    const running = superviseMember({
      config: configFromObject({
        dataDir: site.dataDir,
        listenClientUrls: anyPort,
        advertiseClientUrls: anyPort,
        listenPeerUrls: anyPort,
      }),
      logger: callbackLogger(log.onLog, "info"),
      peers: false,
      signal: stopping.signal,
      mayWait: () => true,
      onWait: () => log.onLog("halted"),
      onServing() {},
    }).finally(holdProcess());

    try {
      await log.until("halted");
      assert.ok(log.has(killedMessage));
      assert.ok(!log.has(repairedMessage));

      await eventually("the repair", () => {
        const isRepeated = log.has("repeating a repair");
        if (!isRepeated) clock.skip(600_000);
        return log.has(repairedMessage);
      });
    } finally {
      stopping.abort();
      await running;
    }
  });

  it("an embedded store that cannot serve tries again, because it would only fail", slow, async () => {
    const site = await withOneKey();
    site.zeroDatabaseHeader();
    await killTwice(site);

    await using etcd = await site.start(defaults);
    assert.equal(await valueOfA(etcd), "value of a");
    assert.equal(await new KilledRepairs(storesDirOf(site.dataDir)).obstacle(), undefined);
  });

  it("an operator's repair clears the count", slow, async () => {
    const site = await withCorruptValue();
    await killTwice(site);

    await utl("repair", "--data-dir", site.dataDir);
    assert.equal(await new KilledRepairs(storesDirOf(site.dataDir)).obstacle(), undefined);
  });
});

describe("the calls of an embedded store", () => {
  it("outlast a repair, unless they have a signal or a time limit of their own", slow, async () => {
    const site = await withCorruptValue();
    const log = recordLog();
    using held = new HeldRepair(site);
    await using etcd = await site.start({ ...defaults, onLog: log.onLog });
    await log.until(attemptMessage);
    await held.reached;

    const { kv } = etcd.client;
    const calls = Promise.all([
      valueOfA(etcd),
      kv.put("b", "plain"),
      kv.put("c", "expiring", { ttlSeconds: 3_600 }),
      kv.update("d", () => "first"),
      kv.update("d", () => "second"),
    ]);

    await assert.rejects(kv.get("a", { timeoutMs: 1 }), TimeoutError);
    const cancel = new AbortController();
    const canceled = kv.get("a", { signal: cancel.signal });
    cancel.abort(new Error("canceled"));
    await assert.rejects(canceled, /canceled/);

    using _skipped = skipForCalls(60_000);
    held[Symbol.dispose]();
    assert.equal((await calls)[0], "value of a");
    assert.equal((await kv.get("d"))?.value, "second");
  });

  it("outlast a repair although their timers fire, and so does the release of a lock", slow, async () => {
    const site = await withOneKey();
    site.corruptValue("a");

    const log = recordLog();
    using clock = new SkippingClock();
    using held = new HeldRepair(site);
    await using etcd = await site.start({ ...defaults, onLog: log.onLog });
    const { client } = etcd;
    const lock = await client.lock("lock", { ttlSeconds: 86_400 });

    await provokeRepair(etcd, log, clock);
    await held.reached;

    const early = firingEarly();
    const calls = Promise.allSettled([
      lock.release(),
      client.watch("b"),
      client.kv.update("c", () => "first"),
      client.kv.update("c", () => "second"),
    ]);
    await client.kv.get("a", { timeoutMs: 50 }).catch(() => {});
    early[Symbol.dispose]();
    held[Symbol.dispose]();

    const failures = (await calls).filter(({ status }) => status === "rejected");
    assert.deepEqual(failures, []);
  });

  it("outlast a repair in another process", slow, async () => {
    const site = await withOneKey();
    site.corruptValue("a");

    const log = recordLog();
    const { dataDir } = site;
    using clock = new SkippingClock();
    using held = new HeldRepair(site);
    await using holder = await Etcd.start({ dataDir, onLog: log.onLog });
    await using guest = await StoreProcess.start({ dataDir });
    await provokeRepair(holder, log, clock);
    await held.reached;

    // The call's timers fire at once, and find that a minute has passed.
    await guest.run(`
      await kv.get("b", { timeoutMs: 50 }).catch(() => {});
      const real = { setTimeout, now: performance.now };
      globalThis.setTimeout = (callback, delayMs) => real.setTimeout(callback, delayMs > 10_000 ? 0 : delayMs);
      globalThis.outcome = kv.get("a").then(({ value }) => value, String);
      performance.now = () => real.now.call(performance) + 60_000;
      await kv.get("b", { timeoutMs: 50 }).catch(() => {});
      globalThis.setTimeout = real.setTimeout;`);

    held[Symbol.dispose]();
    assert.equal(await guest.run("return outcome"), "value of a");
  });

  it("are repeated if the stop for a repair has interrupted their sign-in", slow, async () => {
    const site = await withOneKey();
    site.corruptValue("a");

    const log = recordLog();
    using clock = new SkippingClock();
    await using etcd = await site.start({ ...defaults, onLog: log.onLog });
    const user = { name: "root", password: "secret" };
    await etcd.client.raw.unary(auth.userAdd, user);
    await etcd.client.raw.unary(auth.userGrantRole, { user: "root", role: "root" });
    await etcd.client.raw.unary(auth.authEnable, {});

    // Comparing a password takes long enough that one of these is in flight at the stop.
    const signInRepeatedly = async () => {
      while (!log.has(repairedMessage)) {
        await using client = etcd.clientAs(user);
        await client.kv.get("b");
      }
    };
    const client = etcd.clientAs(user);
    await client.kv.get("b");
    await Promise.all([signInRepeatedly(), signInRepeatedly(), provokeRepair({ client }, log, clock)]);
  });
});
