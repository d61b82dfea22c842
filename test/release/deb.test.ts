import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { readAr } from "../../scripts/release/ar.ts";
import { buildDeb } from "../../scripts/release/deb.ts";
import { type Entry, file, readTar } from "../../scripts/release/tar.ts";
import { repository } from "../support/paths.ts";

const version = { name: "1.2.3-rc.1", commit: "0".repeat(40), date: new Date("2026-12-23T00:00:00Z") };
/** A release archive with small placeholder files. */
const archive = new Map(
  [
    file("etcd", "the program", 0o755),
    file("LICENSE", "the licence"),
    file("docs/tls.md", "an odd number of bytes"),
    file("etclite.service", readFileSync(join(repository, "deploy/systemd/etclite.service"))),
  ].map((entry) => [entry.path, entry]),
);
const make = () => buildDeb(version, "arm64", archive);

async function parts(): Promise<{ control: Map<string, Entry>; data: Map<string, Entry> }> {
  const read = readAr(make());
  assert.deepEqual([...read.keys()], ["debian-binary", "control.tar.gz", "data.tar.gz"]);
  return {
    control: await readTar(read.get("control.tar.gz")!),
    data: await readTar(read.get("data.tar.gz")!),
  };
}

const text = (entry: Entry | undefined): string => Buffer.from(entry?.data ?? []).toString();

describe("the Debian package", () => {
  it("is reproducible", () => assert.deepEqual(make(), make()));

  it("sorts before the release if it is a release candidate", async () => {
    const { control } = await parts();
    assert.match(text(control.get("control")), /^Version: 1\.2\.3~rc\.1\nArchitecture: arm64$/m);
  });

  it("contains the binary that its service starts", async () => {
    const { data } = await parts();
    const unit = text(data.get("usr/lib/systemd/system/etclite.service"));
    const [, binary = "", settings = ""] = /^ExecStart=\/(\S+) --config-file=\/(\S+)$/m.exec(unit) ?? [];
    assert.equal(text(data.get(binary)), "the program");
    assert.equal(data.get(binary)?.mode, 0o755);
    assert.ok(data.has(settings));
  });

  it("lists its configuration files and the checksums of all files", async () => {
    const { control, data } = await parts();
    const kept = text(control.get("conffiles")).trim().split("\n");
    for (const path of kept) assert.ok(data.has(path.slice(1)), path);
    const sums = [...data.values()]
      .filter((entry) => entry.data !== undefined)
      .map((entry) => `${createHash("md5").update(entry.data!).digest("hex")}  ${entry.path}`);
    assert.deepEqual(text(control.get("md5sums")).trim().split("\n").sort(), sums.sort());
  });

  it("has executable maintainer scripts", async () => {
    const { control } = await parts();
    for (const name of ["postinst", "prerm", "postrm"]) assert.equal(control.get(name)?.mode, 0o755, name);
  });
});
