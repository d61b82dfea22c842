/** The scenarios with an external cluster. */
import assert from "node:assert/strict";
import { CodeBlocks } from "../../../framework/document-session.ts";
import type { Host } from "../../../framework/hosts/host.ts";
import { assertHas, type Metadata, ready, writeEventually } from "./api.ts";
import {
  assertRuns,
  configure,
  guide,
  managedConfig,
  providePatched,
  replaceExecutable,
  startManaged,
  unmodified,
  withToken,
} from "./guide.ts";
import { copy, type Site } from "./site.ts";

const production = new CodeBlocks("docs/operations/production-deployment.md");
const kineGuide = new CodeBlocks("docs/operations/migrating-from-kine.md");

const externalConfig = (): string => guide.take("externalCluster");
const startExternal = (): string => guide.take("-o kube-apiserver");
const installAndStart = (): string =>
  `install k0s /usr/local/bin/k0s\n${guide.take("k0s install controller --config")}${startExternal()}`;

/** Starts three members, and leaves the API server's files on the first. */
async function startCluster(site: Site, beforeStart?: (member: Host) => Promise<void>): Promise<Host[]> {
  const first = await site.host(1);
  const others = [await site.host(2), await site.host(3)];
  const token = await first.must(production.take("etclite init"));
  for (const member of others) await member.must(production.take("etclite join\n"), token);

  const members = [first, ...others];
  for (const member of members) {
    await beforeStart?.(member);
    await member.must(guide.take("auto-compaction-retention"));
    await member.must("if grep '^auto-compaction-retention' /etc/etclite/etclite.yml; then exit 1; fi");
  }
  await first.must(guide.take("cert issue apiserver"));
  return members;
}

export async function external(site: Site): Promise<void> {
  const [first, second] = [await site.host(4), await site.host(5)];
  const written: Metadata[] = [];
  let members: Host[] = [];

  await site.step("an unmodified k0s starts on three members", async () => {
    members = await startCluster(site);
    copy(members[0]!, first, "apiserver");
    await configure(first, externalConfig());
    await first.must(installAndStart());
    written.push(await writeEventually(first));

    const key = `/registry/configmaps/default/${written[0]!.name}`;
    assert.equal((await members[0]!.must(`etclite ctl get --keys-only ${key}`)).trim(), key);
  });

  await site.step("a second controller joins with a token", async () => {
    copy(members[0]!, second, "apiserver");
    await configure(second, externalConfig());
    await second.must(await withToken(first, second, installAndStart()));
    await assertHas(second, written);

    const hashKeys = "cd /var/lib/k0s/pki; sha256sum ca.key sa.key";
    assert.equal(await second.must(hashKeys), await first.must(hashKeys));
  });

  await site.step("both controllers accept writes after the leader has failed", async () => {
    const status = await members[0]!.must("etclite ctl status");
    const leaderAddress = / leader .*https:\/\/([\d.]+)/.exec(status)![1];
    await members.find(({ address }) => address === leaderAddress)!.switchOff();

    written.push(await writeEventually(first), await writeEventually(second));
    await assertHas(first, written);
    assert.doesNotMatch(first.logOf("k0scontroller"), /etcdserver: permission denied/);
  });

  await site.step("k0s backup and k0s etcd fail", async () => {
    for (const command of ["k0s backup --save-path .", "k0s etcd member-list"])
      assert.match((await first.run(command)).stderr, /does not support external etcd/);
  });
}

export async function kine(site: Site): Promise<void> {
  const controller = await site.host(4);
  const written: Metadata[] = [];

  await site.step("the database of a controller on kine is converted", async () => {
    await configure(controller, managedConfig().replace("type: etcd", "type: kine"));
    await controller.must(unmodified(startManaged()));
    written.push(await writeEventually(controller));
    await controller.must(guide.take("import-kine"));
  });

  await site.step("its objects move to an external cluster", async () => {
    const members = await startCluster(site, async (member) => {
      copy(controller, member, "kine.db");
      await member.must(kineGuide.take("snapshot restore kine.db"));
    });
    copy(members[0]!, controller, "apiserver");
    await configure(controller, externalConfig());
    await controller.must(startExternal());
    await assertHas(controller, written);

    const { name } = await writeEventually(controller);
    assert.match(
      await members[0]!.must("etclite ctl get --prefix --keys-only /registry/configmaps/"),
      RegExp(name),
    );

    await controller.must("k0s stop");
    for (const member of members) await member.switchOff();
  });

  await site.step("its objects move to the managed etcd", async () => {
    await controller.must(guide.take("snapshot restore kine.db"));
    await configure(controller, managedConfig());
    await providePatched(site, controller);
    await controller.must(replaceExecutable().replace("k0s stop\n", ""));
    await ready(controller);

    await assertRuns(controller, "etclite");
    await assertHas(controller, written);
    await writeEventually(controller);
  });
}
