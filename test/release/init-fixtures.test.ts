/** Tests the current code on each release's files of `init`, its token and its encrypted backup. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { despiteErrors, eventually } from "../../src/lib/testing/eventually.ts";
import { releasedVersions } from "../framework/released.ts";
import { scratchDir } from "../framework/scratch.ts";
import { sourceCommand } from "../framework/source-server.ts";
import { assertHasKey, assertReadsBackup, assertTakenOver } from "./encrypted-host.ts";
import { type RecordedHost, recordedIn, unpackFixture } from "./fixtures.ts";
import { Host } from "./upgrade/host.ts";

const current = { name: "the current code", ...sourceCommand() };
const scratch = scratchDir("init-fixtures");
const slow = { timeout: 180_000 };

/** Replaces the recorded directory and ports in the settings and the context. */
function relocate(host: Host, dir: string, recorded: RecordedHost): void {
  const ports = new RegExp(`(?<=127\\.0\\.0\\.1:)(${recorded.port}|${recorded.port + 1})\\b`, "g");
  const movePort = (port: string) => `${Number(port) - recorded.port + host.port}`;

  for (const file of [join(host.dir, "etclite.yml"), join(host.dir, "etclite", "ctl.yaml")])
    writeFileSync(file, readFileSync(file, "utf8").replaceAll(recorded.dir, dir).replace(ports, movePort));
}

async function start(host: Host): Promise<void> {
  host.start();
  await eventually("the member serves", () => host.ctl("endpoint", "health"), despiteErrors);
}

for (const version of releasedVersions) {
  const recorded = recordedIn<RecordedHost>(version, "init");

  describe(`a host that ${version} has set up with init`, () => {
    it("is taken over with its settings, context, certificates, audit log and backup key", slow, async () => {
      const dir = await unpackFixture(version, "init", scratch);
      await using host = await Host.create("n1", dir, current);
      relocate(host, dir, recorded);
      await assertReadsBackup(host, join(dir, "backup"));

      await start(host);
      await assertTakenOver(host);
    });

    it("is rebuilt from its token and its encrypted backup", slow, async () => {
      const dir = await unpackFixture(version, "init", scratch);
      rmSync(join(dir, "n1"), { recursive: true });
      await using host = await Host.create("n1", dir, current);

      const token = readFileSync(join(dir, "token"), "utf8");
      await host.initFrom(token, `n1=${host.address}`, `--backup-to=${join(dir, "backup")}`);
      relocate(host, dir, { ...recorded, port: host.port });

      await start(host);
      await assertHasKey(host);
    });
  });
}
