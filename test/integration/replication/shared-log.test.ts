import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AlarmType } from "../../../src/codec/gen/services.ts";
import { createLogger } from "../../../src/lib/logger.ts";
import { LogStoreError } from "../../../src/replication/shared-log/log-store.ts";
import { alarmChange } from "../../../src/state/requests/alarm/alarm.ts";
import { MemoryDatabase } from "../../framework/memory-log-store.ts";
import { sharedLog } from "./clusters.ts";

/** The timeout is generous, for busy hosts. */
const limits = { timeout: 60_000 };

describe("a cluster on a shared log", () => {
  it("publishes no snapshot while the CORRUPT alarm is active", limits, async () => {
    const database = new MemoryDatabase();
    const { members, until } = await sharedLog(database);
    const [leader] = members;
    const alarm = (action: "ACTIVATE" | "DEACTIVATE") =>
      until(leader.server.proposeAndWait(alarmChange(action, 1n, AlarmType.CORRUPT)));
    const newest = async () => (await until(database.connect().inspect()))!.snapshots[0];
    await alarm("ACTIVATE");
    await assert.rejects(until(leader.put("k", "x".repeat(50_000))), /corrupt/);
    await leader.pass(500);
    assert.equal(await newest(), undefined);
    await alarm("DEACTIVATE");
    await leader.pass(10_500);
    assert.notEqual(await newest(), undefined);
  });

  it("logs an election in etcd's words", limits, async () => {
    const lines: string[] = [];
    const logger = createLogger({ sink: { write: (line) => void lines.push(line) }, wallMs: () => 0 });
    await sharedLog(new MemoryDatabase(), logger);
    assert.match(lines.join(), /raft\.node: \w+ elected leader \w+ at term \d+/);
  });

  it("limits its warnings while appends fail and reads succeed", limits, async () => {
    const database = new MemoryDatabase();
    let isFull = false;
    const connect = () => {
      const store = database.connect();
      const append = store.append.bind(store);
      store.append = (...args) =>
        isFull ? Promise.reject(new LogStoreError("disk full", { isPermanent: false })) : append(...args);
      return store;
    };
    const lines: string[] = [];
    const logger = createLogger({ sink: { write: (line) => void lines.push(line) }, wallMs: () => 0 });
    const { members } = await sharedLog({ connect }, logger);
    isFull = true;
    members[0].put("k", "v").catch(() => {});
    await members[0].pass(900);
    assert.equal(lines.filter((line) => line.includes("the shared log is unavailable")).length, 1);
  });
});
