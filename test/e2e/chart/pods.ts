/** Runs the chart's containers and tests bootstrap and the commands in the chart's documentation. */
import assert from "node:assert/strict";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { eventually, type Report } from "../../framework/report.ts";
import { commandsOf } from "../../framework/script-run.ts";
import { backupChecks } from "./backups.ts";
import type { Helm } from "./helm.ts";
import type { Node, Secrets } from "./node.ts";
import { assertOnlyMembersReachPeerPort } from "./peer-port.ts";
import { Release } from "./release.ts";
import { valueSets } from "./values.ts";

export interface PodSuite {
  readonly helm: Helm;
  readonly node: Node;
  readonly dir: string;
  readonly report: Report;
}

const readme = "deploy/helm/etclite/README.md";
const minutes = 60_000;

export async function podChecks({ helm, node, dir, report }: PodSuite): Promise<void> {
  const install = (name: string, secrets?: Secrets): Promise<Release> =>
    Release.install({ helm, node, values: valueSets[name]!.values, ...(secrets && { secrets }) });

  await report.check("one member without persistence", async () => {
    const release = await install("no persistence");
    await runNotesCommands(release);
    await release.uninstall();
  });
  await plainChecks(report, () => install("three members"));
  await staticBootstrapChecks(report, () => install("two members with static bootstrap"));
  const secrets = await createSecrets();
  await secureChecks(report, () => install("TLS and a password", secrets));
  await backupChecks({
    node,
    directory: dir,
    report,
    install: (secrets) => install("backups to S3", secrets),
  });
}

async function plainChecks(report: Report, install: () => Promise<Release>): Promise<void> {
  let release: Release | undefined;
  const inRelease = (name: string, body: (release: Release) => Promise<void>): Promise<void> =>
    report.check(
      name,
      async () => {
        release ??= await install();
        await body(release);
      },
      3 * minutes,
    );
  const ctl = (args: string): Promise<string> =>
    release!.command(`kubectl exec etclite-0 -- etcdctl ${args}`);

  await inRelease("three members start, and the commands in the notes work", runNotesCommands);
  await inRelease(
    "the peer port rejects clients without the peer certificate",
    assertOnlyMembersReachPeerPort,
  );
  await inRelease("a regenerated peer certificate is adopted without a restart", async (release) => {
    await release.render();
    const pod = await release.replacePod("etclite-2");
    await eventually("the new Pod is live", () => pod.probe("livenessProbe"), { intervalMs: 50 });
    // Only the new Pod has the new certificate so far.
    await release.retryCommand("kubectl exec etclite-0 -- etcdctl put rotation during");
    assert.equal(await pod.probe("readinessProbe"), false);
    release.syncSecrets();
    await release.ready();
    const local = await pod.exec(["etcdctl", "get", "rotation", "--print-value-only"]);
    assert.equal(local.stdout, "during\n");
    await assertOnlyMembersReachPeerPort(release);
  });
  await inRelease("a member keeps its data in a new Pod", async (release) => {
    await ctl("put a kept");
    const pod = await release.replacePod("etclite-2");
    await pod.ready();
    const local = await pod.exec(["etcdctl", "get", "a", "--consistency=s", "--print-value-only"]);
    assert.equal(local.stdout, "kept\n");
  });
  await inRelease("a fourth member joins as documented", async (release) => {
    const others = [...release.pods.values()];
    for (const line of commands("add")) await release.command(line);
    await release.ready();
    assert.deepEqual([...release.pods.values()].slice(0, 3), others, "the other Pods are unchanged");
    assert.match(await ctl("endpoint health --cluster"), /^(http:\S+ is healthy.*\n){4}$/);
  });
  await inRelease("the fourth member is removed as documented", async (release) => {
    const id = await release.idOf("etclite-3");
    for (const line of commands("remove")) await release.command(line.replace("ID", id));
    assert.match(await ctl("endpoint health --cluster"), /^(http:\S+ is healthy.*\n){3}$/);
  });
  await inRelease("a member that lost its volume is replaced as documented", async (release) => {
    const old = await release.idOf("etclite-1");
    for (const line of commands("replace")) await release.command(line);
    await release.ready();
    assert.notEqual(await release.idOf("etclite-1"), old);
    const local = await release.pod("etclite-1").exec(["etcdctl", "get", "a", "--consistency=s"]);
    assert.equal(local.stdout, "a\nkept\n");
  });
  await inRelease("members waiting for the last initial member are live but not ready", async (release) => {
    const names = [...release.pods.keys()];
    for (const name of names) {
      await release.stopPod(name);
      release.deleteVolume(name);
    }
    const first = [await release.start("etclite-0"), await release.start("etclite-1")];
    for (const pod of first) {
      await eventually(`${pod.name} is live`, () => pod.probe("startupProbe"), { intervalMs: 50 });
      assert.equal(await pod.probe("livenessProbe"), true);
      assert.equal(await pod.probe("readinessProbe"), false);
    }
    await release.start("etclite-2");
    await release.ready();
    assert.equal(await ctl("get a"), "", "it is a new cluster");
  });
  await release?.uninstall();
}

/** Checks for a release that was installed without automatic bootstrap. */
async function staticBootstrapChecks(report: Report, install: () => Promise<Release>): Promise<void> {
  let release: Release | undefined;
  const ctl = (args: string): Promise<string> =>
    release!.command(`kubectl exec etclite-0 -- etcdctl ${args}`);
  await report.check(
    "a release installed with `new` migrates to `auto` and then admits new members",
    async () => {
      release = await install();
      await ctl("put a kept");
      await release.upgrade({ initialClusterState: "auto" });
      await release.upgrade({ replicas: 3 });
      await release.ready();
      assert.equal(await ctl("get a"), "a\nkept\n");
      const id = await release.idOf("etclite-2");
      await release.upgrade({ replicas: 2 });
      await ctl(`member remove ${id}`);
      release.deleteVolume("etclite-2");
    },
    3 * minutes,
  );
  await report.check(
    "two members are scaled down to one as documented",
    async () => {
      const [change, wait, remove, upgrade, deleteVolume] = commands("last");
      await release!.command(change!);
      await release!.command(wait!);
      await release!.retryCommand(remove!.replace("ID", await release!.idOf("etclite-1")));
      const removed = release!.pod("etclite-1").process;
      await eventually("the removed member exits", async () => removed.exit !== undefined, {
        intervalMs: 50,
      });
      // The kubelet restarts the container.
      const again = (await release!.replacePod("etclite-1")).process;
      await eventually("the removed member exits again", async () => again.exit !== undefined, {
        intervalMs: 50,
      });
      await release!.command(upgrade!);
      await release!.command(deleteVolume!);
      assert.match(await ctl("endpoint health --cluster"), /^http:\S+ is healthy.*\n$/);
      assert.equal(await ctl("get a"), "a\nkept\n");
    },
    3 * minutes,
  );
  await release?.uninstall();
}

async function secureChecks(report: Report, install: () => Promise<Release>): Promise<void> {
  const tls = "--endpoints=https://localhost:2379 --cacert=/etc/etclite/clients/ca.crt";
  const pair = "--cert=/etc/etclite/clients/tls.crt --key=/etc/etclite/clients/tls.key";
  let release: Release | undefined;
  const ctl = (args: string): Promise<string> =>
    release!.command(`kubectl exec etclite-0 -- etcdctl ${tls} ${args}`);

  await report.check(
    "three members with TLS and a password start, and the commands in the notes work",
    async () => {
      release = await install();
      await runNotesCommands(release);
    },
    3 * minutes,
  );
  await report.check("clients without a certificate or without a password are rejected", async () => {
    await assert.rejects(ctl("--user=root:secret get a"), /certificate required|connection|handshake/i);
    // As in etcd, a certificate without a common name authenticates as an unknown user.
    await assert.rejects(ctl(`${pair} get a`), /permission denied/);
    await assert.rejects(ctl(`${pair} --user=root:wrong get a`), /invalid user ID or password/);
    assert.equal(await ctl(`${pair} --user=root:secret put a kept`), "OK\n");
  });
  await report.check(
    "a new Pod becomes ready while DNS still returns the old Pod's address",
    async () => {
      const pod = await release!.replacePod("etclite-0", "stale");
      await pod.ready();
      assert.equal(await ctl(`${pair} --user=root:secret get a`), "a\nkept\n");
      release!.publishDns(pod);
    },
    2 * minutes,
  );
  await release?.uninstall();
}

const commands = (mark: string): string[] =>
  commandsOf(readme, mark)
    .split("\n")
    .filter((line) => line !== "");

/** Runs the commands that Helm prints after an installation. */
export async function runNotesCommands(release: Release): Promise<void> {
  const notes = await release.notes();
  const lines = notes.split("\n").filter((line) => line.startsWith("  kubectl "));
  assert.ok(lines.length > 0, notes);
  for (const line of lines) await release.command(line.trim().replace("--user=root", "--user=root:secret"));
}

async function createSecrets(): Promise<Secrets> {
  const secret = async (dns: readonly string[]): Promise<Record<string, string>> => {
    const ca = await TestCa.create();
    const { cert, key } = await ca.issue({ organization: "test", dns });
    return { "tls.crt": cert, "tls.key": key, "ca.crt": ca.cert };
  };
  const members = "*.etclite-members.default.svc";
  return {
    root: { password: "secret" },
    "for-clients": await secret(["etclite.default.svc", members, "localhost"]),
    "for-members": await secret([members]),
  };
}
