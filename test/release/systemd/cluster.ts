/**
 * Three hosts follow the production guide, and then lose their quorum. Each check continues from the one
 * before.
 */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { CodeBlocks } from "../../framework/document-session.ts";
import type { Report } from "../../framework/report.ts";
import { configFile, Host } from "./host.ts";
import type { Lab } from "./lab.ts";

type Hosts = readonly [Host, Host, Host];

const production = new CodeBlocks("docs/operations/production-deployment.md");
const installation = new CodeBlocks("docs/operations/installation.md");
const healthy = "etclite ctl status --wait 1m";
const onShare = (text: string) => text.replace("s3://my-bucket", "/mnt/backups");

/** Like kube-apiserver, it is ordered after the service. Unlike `ctl`, curl does not retry. */
const application = `[Unit]
After=etclite.service
[Service]
Type=oneshot
RemainAfterExit=yes
User=root
ExecStart=curl --fail --max-time 5 http://10.0.0.1:2381/readyz
ExecStart=etclite ctl --endpoints https://10.0.0.1:2379 put /booted yes
[Install]
WantedBy=multi-user.target
`;

const checks: Record<string, (hosts: Hosts) => Promise<void>> = {
  async "the first member starts without its peers, and reports what it waits for"([first, ...others]) {
    const token = await first.must(production.take("etclite init"));
    for (const host of others) await host.must(production.take("etclite join\n"), token);

    await first.must("systemctl start etclite");
    assert.match(await first.property("StatusText"), /^waiting to join a cluster/);
  },

  async "the production guide works"(hosts) {
    const [first] = hosts;
    for (const host of hosts) await host.must(production.take("systemctl start"));
    assert.match(await first.must(production.take(`${healthy}\n`)), /Any one member may stop/);

    await first.must(production.take("ctl cert issue app"));
    assert.match(await first.must(production.take("curl")), /^OK\n.*"value":"hello"/);

    for (const host of hosts) host.append(configFile, onShare(production.take("backup-to")));
    for (const host of hosts)
      await host.must(installation.take("ReadWritePaths") + production.take(".aws/config"));
    for (const host of hosts) {
      // Until all members have the setting, its absence is a problem, and the guide's advice for that
      // applies.
      await host.eventually("etclite ctl status || true", /quorum is not at risk|Any one member may stop/);
      await host.must("systemctl restart etclite");
    }
    await first.must(production.take("&& systemctl restart"));
    await first.must(healthy);
    await first.eventually(`${onShare(production.take("utl drill")).trim()} 2>&1`, /files are intact/);
    assert.equal(await first.must("curl --fail 10.0.0.3:2381/readyz"), "ok\n");
  },

  async "with a quorum, a dependent unit starts once the member serves"([first]) {
    first.write("/etc/systemd/system/application.service", application);
    await first.must("systemctl enable application");
    await first.reboot();
    assert.equal(await first.property("ActiveState", "application"), "active");
  },

  async "with a quorum, an upgrade returns once the new process serves"([first]) {
    const before = await first.property("MainPID");
    await first.install();
    assert.match(await first.property("StatusText"), /^(serving|running)/);
    assert.notEqual(await first.property("MainPID"), before);
  },

  async "without a quorum, an upgrade completes"([first, ...others]) {
    for (const host of others) await host.shutDown();
    await first.eventually("systemctl status etclite", /Status: "running; problem: has no leader"/);

    await first.install();
    assert.equal(
      await first.property("StatusText"),
      "waiting for a quorum, with no connection to node2, node3",
    );
  },

  async "without a quorum, a shutdown and a boot complete, and the member serves when a peer returns"(hosts) {
    const [first, ...others] = hosts;
    await first.reboot();
    assert.equal(
      await first.property("StatusText"),
      "waiting for a quorum, with no connection to node2, node3",
    );

    await Promise.all(others.map((host) => host.boot()));
    await first.must(healthy);
    assert.equal(await first.must("etclite ctl get /app/greeting --print-value-only"), "hello\n");
    assert.equal(await first.property("NRestarts"), "0");
  },

  async "`leave` stops the service, and `join --start` starts it"([first, , third]) {
    await first.must(healthy);
    await third.must("etclite leave");
    await requireLastingStop(third);
    assert.doesNotMatch(await first.must("etclite ctl member list"), /node3/);

    await third.must("etclite join --name node3 --start", await first.must("etclite utl join-token"));
    await first.eventually(healthy, /Any one member may stop/);
    assert.equal(await third.must("etclite ctl get /app/greeting --print-value-only"), "hello\n");
  },

  async "`join --start` restarts a member that moves"([first, , third]) {
    await third.must("etclite join --address 10.0.0.3:3379 --start");
    await first.eventually("etclite ctl member list", /10\.0\.0\.3:3380, https:\/\/10\.0\.0\.3:3379/);
    await first.must(healthy);
  },

  async "a removed member stays stopped, also if it learns of its removal during a start"([first, , third]) {
    const id = /^(\w+), \w+, node3,/m.exec(await first.must("etclite ctl member list"))![1];
    await first.eventually(`etclite ctl --endpoints https://10.0.0.1:2379 member remove ${id}`);
    await requireLastingStop(third);

    // With `auto`, a start would join the cluster again.
    await third.must(
      `sed -i 's/state: auto/state: existing/' ${configFile}; systemctl start --no-block etclite`,
    );
    await requireLastingStop(third);
  },

  async "without a quorum, a removal and a purge complete, and keep the data"([first, second]) {
    await second.shutDown();
    await first.must("systemctl restart --no-block etclite; dpkg --remove etclite; dpkg --purge etclite");
    assert.equal(await first.property("MainPID"), "0");
    await first.must("test -d /var/lib/etclite/data/member");
  },
};

async function requireLastingStop(host: Host): Promise<void> {
  await host.eventually("systemctl is-active etclite || true", /^(inactive|failed)/);
  // Twice the unit's restart delay.
  await sleep(4_000);
  assert.equal(await host.property("NRestarts"), "0");
  assert.equal(await host.property("MainPID"), "0");
}

export async function checkCluster(lab: Lab, report: Report): Promise<void> {
  const share = join(lab.dir, "share");
  mkdirSync(share);
  await using first = await Host.create(lab, { address: "10.0.0.1", share });
  await using second = await Host.create(lab, { address: "10.0.0.2", share });
  await using third = await Host.create(lab, { address: "10.0.0.3", share });

  for (const [title, check] of Object.entries(checks)) {
    const run = () => first.explainFailure(() => check([first, second, third]));
    await report.check(`cluster: ${title}`, run, 420_000);
  }
}
