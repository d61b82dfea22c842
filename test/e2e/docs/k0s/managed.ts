/** The scenarios in which etclite is the etcd of one controller, or of three. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { databaseOf, zeroHeader } from "../../../framework/corrupt-files.ts";
import type { Host } from "../../../framework/hosts/host.ts";
import { assertHas, type Metadata, ready, slowRetries, write, writeEventually } from "./api.ts";
import {
  assertRuns,
  boot,
  configure,
  guide,
  managedConfig,
  providePatched,
  remove,
  replaceExecutable,
  startManaged,
  unmodified,
  withToken,
  withVariables,
} from "./guide.ts";
import { printFigure } from "./measure.ts";
import { copy, type Site } from "./site.ts";

/** Omits the loop that waits for the API server, for a start that must fail. */
const withoutWait = (commands: string): string => commands.replace(/^until k0s kubectl.*\n/m, "");

const logs = (host: Host, pattern: RegExp): Promise<void> =>
  eventually(`${host.name} logs ${pattern}`, () => pattern.test(host.logOf("k0scontroller")), slowRetries);

export async function single(site: Site): Promise<void> {
  const [original, replacement] = [await site.host(1), await site.host(2)];
  const written: Metadata[] = [];

  await site.step("a controller switches from etcd to etclite", async () => {
    await configure(original, managedConfig());
    await original.must(unmodified(startManaged()));
    await assertRuns(original, "etcd");
    written.push(await writeEventually(original));

    await providePatched(site, original);
    await original.must(replaceExecutable());
    await assertRuns(original, "etclite");
    await assertHas(original, written);
    written.push(await writeEventually(original));
    assert.match(await withVariables(original, guide.take("etclite ctl status\n")), /No problems/);
  });

  await site.step("it stays down with an unmodified k0s, and returns with the patched one", async () => {
    await original.must(withoutWait(unmodified(replaceExecutable())));
    await logs(original, /invalid database/);

    await original.must(replaceExecutable());
    await assertHas(original, written);
  });

  await site.step("its backup is restored on a new host, but only with the patched k0s", async () => {
    await original.must(guide.take("k0s backup"));
    copy(original, replacement, (await original.must("ls k0s_backup_*")).trim());
    await original.switchOff();

    await providePatched(site, replacement);
    await replacement.must(`chmod +x k0s\n${unmodified(guide.take("k0s-etclite restore"))}`);
    await replacement.must(withoutWait(unmodified(startManaged())));
    await logs(replacement, /version \S+3\.7\.0\S+ is not supported/);
    await replacement.must(replaceExecutable());
    await assertHas(replacement, written);

    await replacement.must("k0s stop; rm -r /var/lib/k0s /etc/k0s /etc/systemd/system/k0scontroller.service");
    await replacement.must(guide.take("k0s-etclite restore") + startManaged());
    await assertHas(replacement, written);
    await writeEventually(replacement);
  });
}

export async function three(site: Site): Promise<void> {
  const [first, second, third] = [await site.host(1), await site.host(2), await site.host(3)];
  const controllers = [first, second, third];
  const written: Metadata[] = [];

  await site.step("a second controller joins with a token", async () => {
    for (const host of controllers) {
      await providePatched(site, host);
      await configure(host, managedConfig());
    }
    await first.must(startManaged());
    written.push(await writeEventually(first));

    await second.must(await withToken(first, second, startManaged()));
    await assertRuns(second, "etclite");
    await assertHas(second, written);
  });

  await site.step("a third starts no second cluster after a failed join, and then joins", async () => {
    const rule = "OUTPUT --protocol tcp --dport 2380 --jump REJECT --reject-with tcp-reset";
    await third.must(`iptables --append ${rule}`);
    await third.must(withoutWait(await withToken(first, third, startManaged())));
    await logs(third, /cannot fetch cluster info/);

    await third.must(`k0s stop; iptables --delete ${rule}; k0s start`);
    await logs(first, /Peer URLs already exists/);
    await third.must("k0s stop");

    assert.deepEqual(await remove(first, third), [first.address, second.address]);
    await third.must("k0s start");
    await ready(third);
    await assertHas(third, written);
    assert.match(await withVariables(third, "etclite ctl status --wait 2m"), /Any one member may stop/);
  });

  await site.step("a power cut of the site loses no acknowledged write", async () => {
    const countBefore = written.length;
    const writeUntilFailure = async (host: Host) => {
      for (;;) written.push(await write(host));
    };
    const writers = Promise.allSettled(controllers.map(writeUntilFailure));
    await eventually("the controllers accept writes", () => written.length >= countBefore + 60);
    await Promise.all(controllers.map((host) => host.switchOff()));
    await writers;

    await boot(...controllers);
    for (const host of controllers) await assertHas(host, written);
    await assertEqualHashes(controllers);
  });

  await site.step("a corrupt database is repaired", async () => {
    // k0s would otherwise restart the member before its database is corrupt.
    const k0sPid = "$(cat /run/k0scontroller.pid)";
    await first.must(`kill -STOP ${k0sPid}; pid=$(pgrep -x etcd); kill -KILL $pid
      until grep -q '^State:.Z' /proc/$pid/status; do sleep 0.1; done`);
    const database = databaseOf(first.path("/var/lib/k0s/etcd"));
    zeroHeader(database);
    // SQLite's WAL may have an intact copy of that page.
    rmSync(`${database}-wal`, { force: true });
    await first.must(`kill -CONT ${k0sPid}`);

    const startMs = performance.now();
    await eventually("the member serves", () => withVariables(first, "etclite ctl get key"), slowRetries);
    printFigure(`a corrupt member serves again after ${((performance.now() - startMs) / 1000).toFixed(1)} s`);

    assert.match(await withVariables(first, "etclite ctl status -w json || true"), /"repaired"/);
    written.push(await writeEventually(first));
    await assertHas(first, written);
    await assertEqualHashes(controllers);
  });

  await site.step("a controller leaves", async () => {
    assert.deepEqual(await remove(first, third), [first.address, second.address]);
    await third.switchOff();
    written.push(await writeEventually(second));
    await assertHas(first, written);
  });
}

/** The API servers respond from their caches, so this compares what the members store. */
async function assertEqualHashes(controllers: readonly Host[]): Promise<void> {
  const { header } = JSON.parse(await withVariables(controllers[0]!, "etclite ctl get key -w json"));
  const command = `etclite ctl get key; etclite ctl endpoint hashkv --rev ${header.revision} -w json`;

  const hashes = new Set<number>();
  for (const host of controllers) {
    const [{ HashKV }] = JSON.parse(await withVariables(host, command));
    assert.equal(typeof HashKV.hash, "number");
    hashes.add(HashKV.hash);
  }
  assert.equal(hashes.size, 1, "the members have different data");
}
