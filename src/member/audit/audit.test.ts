import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import { ConfigError } from "../../config/config.ts";
import { loadValid } from "../../config/testing/load.ts";
import { Metrics } from "../../lib/metrics.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { openAudit } from "./audit.ts";
import { denialPathOf } from "./audit-files.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-audit-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const path = join(dir, "audit.log");
const call = { path: "/etcdserverpb.KV/Put", peer: { address: "10.0.0.7:4711" }, metadata: new Map() };

async function open(...args: string[]) {
  const metrics = new Metrics();
  const { log, close } = (await openAudit((await loadValid({ args })).config, metrics, silentLogger))!;
  /** Writes `count` lines of about 1 KB each. */
  const write = (count: number) => {
    for (let i = 0; i < count; i++)
      log.recordCall({ ...call, peer: { address: "n".repeat(900) } }, new Uint8Array(0));
  };
  const metric = (name: string): number =>
    Number(new RegExp(`^etclite_audit_log_${name} (\\d+)$`, "m").exec(metrics.expose())?.[1]);
  return { log, write, close, metric };
}

describe("the file of --audit-log", () => {
  it("is not created without the flag", async () => {
    assert.equal(await openAudit((await loadValid({})).config, new Metrics(), silentLogger), undefined);
  });

  it("records the number of dropped lines", async () => {
    const { write, close, metric } = await open(`--audit-log=${path}`);
    // More lines than the write queue holds.
    write(10_000);
    await close();
    const lines = readFileSync(path, "utf8").trimEnd().split("\n");
    const dropped = metric("dropped_lines_total");
    assert.ok(dropped > 1000 && dropped < 9000, `${dropped} dropped`);
    assert.equal(JSON.parse(lines.at(-1)!).dropped_lines, dropped);
    assert.equal(lines.length - 1 + dropped, 10_000);
    assert.equal(metric("lines_total"), 10_001);
  });

  it("rotates when full and deletes old files", async () => {
    const { write, close } = await open(
      `--audit-log=${path}`,
      "--audit-log-maxsize=1",
      "--audit-log-maxbackup=2",
    );
    for (let megabytes = 0; megabytes < 5; megabytes++) {
      write(1000);
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    await close();
    const files = () => readdirSync(dir).filter((name) => !name.includes("denied"));
    await eventually("the oldest files are deleted", () => files().length <= 3);
    assert.equal(files().length, 3);
    assert.ok(statSync(path).size <= 1024 * 1024);
  });

  it("keeps every change record during a flood of denials, whose disk space is bounded", async () => {
    const own = join(dir, "flood", "audit.log");
    const { log, write, close } = await open(
      `--audit-log=${own}`,
      "--audit-log-maxsize=1",
      "--audit-log-maxbackup=1",
    );
    write(1);
    for (let i = 0; i < 10_000; i++) log.recordDenial(call, "n".repeat(900), errors.permissionDenied());
    write(1);
    await close();
    assert.match(readFileSync(own, "utf8"), /^(\{.*"address":"n+".*\}\n){2}$/);
    assert.match(readFileSync(denialPathOf(own), "utf8"), /"refused":"etcdserver: permission denied"/);
    assert.ok(statSync(denialPathOf(own)).size <= 1024 * 1024);
  });

  it("starts one new file for a restore, however often the member restarts", async () => {
    const own = join(dir, "restore", "audit.log");
    for (let start = 0; start < 4; start++) {
      const { log, write, close } = await open(`--audit-log=${own}`);
      if (start === 0) write(1);
      else log.segmentStarts(7);
      await close();
    }
    assert.equal(readdirSync(join(dir, "restore")).filter((name) => name.startsWith("audit-")).length, 1);
    assert.equal(JSON.parse(readFileSync(own, "utf8")).start_revision, 7);
  });

  it("is named in the error if it cannot be opened", async () => {
    const { config } = await loadValid({ args: [`--audit-log=${dir}`] });
    const wrong = () => openAudit(config, new Metrics(), silentLogger);
    await assert.rejects(
      wrong,
      (error) => error instanceof ConfigError && /--audit-log: .*is a directory/.test(error.message),
    );
  });
});
