import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { MemberState } from "./cluster.ts";
import { healthFacts } from "./health-summary.ts";

describe("health summary", () => {
  const now = Date.UTC(2026, 0, 1);
  const member = (name: string, metrics: string, ...kinds: string[]) =>
    ({ member: { ID: 1n, name }, metrics, problems: kinds.map((kind) => ({ kind })) }) as MemberState;
  const summarize = (...members: MemberState[]) =>
    healthFacts(members, now).map(({ name, text, isBad }) => `${name}: ${text}${isBad ? "!" : ""}`);

  it("is empty without metrics", () => {
    assert.deepEqual(summarize(member("a", ""), member("", "")), []);
  });

  it("reports the earliest certificate expiry", () => {
    const certificate = (use: string, days: number) =>
      `etclite_certificate_days_left{endpoint="client",serial="01",subject="CN=\\"a\\"",use="${use}"} ${days}\n`;
    const far = certificate("authority", 3650) + certificate("server", 89.5);
    assert.deepEqual(summarize(member("a", far)), ["Certificates: valid for 90 days"]);
    const soon = certificate("client", 12);
    const [first] = healthFacts([member("a", far), member("b", soon, "certificate")], now);
    assert.deepEqual(first, {
      name: "Certificates",
      text: "valid for 12 days",
      more: "client, client port of b",
      isBad: true,
    });
    assert.deepEqual(summarize(member("a", certificate("server", -1), "certificate")), [
      "Certificates: expired!",
    ]);
  });

  it("reports the latest backup and the lowest free disk space across members", () => {
    const backup = (ms: number) => `etclite_backup_newest_timestamp_seconds ${ms / 1000}\n`;
    const disk = (bytes: number) => `# HELP x\netclite_disk_available_bytes{dir="/data"} ${bytes}\n`;
    assert.deepEqual(summarize(member("a", disk(5e9)), member("b", backup(now - 30_000) + disk(2e9))), [
      "Latest backup: 30 s ago",
      "Free disk space: 2.0 GB",
    ]);
    assert.deepEqual(summarize(member("a", backup(0), "backup"), member("b", "", "disk-full")), [
      "Latest backup: none yet!",
      "Disk: full!",
    ]);
    assert.deepEqual(summarize(member("a", backup(now - 5 * 3_600_000), "backup")), [
      "Latest backup: 5 h ago!",
    ]);
  });
});
