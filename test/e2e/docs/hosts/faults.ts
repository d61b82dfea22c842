/**
 * Injects faults, and requires `ctl status` and the console to name each one, and to show no problem after
 * its remedy.
 */
import assert from "node:assert/strict";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { configFile, type Host } from "../../../framework/hosts/host.ts";
import { launchChromium } from "../../browser/chromium.ts";
import { logIn } from "../../browser/console-page.ts";
import { type GuideHosts, ready, tls } from "./guide-hosts.ts";
import { installOwnCa, startPair } from "./guides.ts";

type Step = () => Promise<unknown>;

/** A user without any permission observes the first host, with a password and on a phone. */
async function observe(site: GuideHosts, text: RegExp, inject: Step, remedy: Step): Promise<void> {
  const [first] = site.hosts as [Host];
  await first.must("etclite ctl user add viewer:word; etclite ctl cert issue viewer");
  const status = "etclite ctl status --cacert viewer/ca.crt --user viewer:word";
  await using browser = await launchChromium();
  const page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: { width: 390, height: 800 } });
  await page.goto(`https://${first.address}:2379/console#/cluster`);
  await logIn(page, "viewer", "word");
  await page.locator(".headline.good").waitFor();
  await inject();
  let output = "";
  const isNamed = async () => {
    const result = await first.run(status);
    output = result.stdout + result.stderr;
    return result.status === 1 && text.test(output) && output.includes("Remedy: ");
  };
  await eventually("status names the fault", isNamed, { intervalMs: 1_000, timeoutMs: 90_000 }).finally(() =>
    console.log(output),
  );
  await page.locator("article .problem", { hasText: text }).first().waitFor();
  assert.equal(await page.locator(".headline.good").count(), 0);
  assert.match(String(await page.locator("article").first().textContent()), /Remedy: /);
  assert.match(String(await page.locator("main").textContent()), /Remedy: [\s\S]*Maintenance requires/);
  await remedy();
  await first.must(`${status} --wait 100s`);
  await page.locator(".headline.good").waitFor();
}

/** A fault and its remedy on the third of three hosts. */
const onThird =
  (text: RegExp, inject: string, remedy: string, flags?: string) => async (site: GuideHosts) => {
    const [, , third] = await site.start(flags);
    await observe(
      site,
      text,
      () => third.must(inject),
      () => third.must(remedy),
    );
  };

const leaveFree = (kib: number) =>
  `fallocate -l $(($(df --output=avail /var/lib | tail -n 1) - ${kib}))KiB /var/lib/filler`;
const fill = "for i in $(seq 40); do head -c 500000 /dev/zero | etclite ctl put big || break; done";
/** Unlike the history of one key, these values cannot be compacted. */
const fillWithKeys = "for i in $(seq 40); do head -c 100000 /dev/zero | etclite ctl put key$i || break; done";
const restart = "systemctl restart etclite";
const leadFromThird = "etclite ctl move-leader $(etclite ctl member list | grep node3 | cut -d, -f1)";

export const faults: Record<string, (site: GuideHosts) => Promise<void>> = {
  "a member is down": onThird(/does not respond/, "systemctl kill etclite", restart),
  "two members are cut off from each other": onThird(
    /cannot reach node2/,
    "ip route add blackhole 10.0.0.2",
    "ip route delete blackhole 10.0.0.2",
  ),
  "a disk is nearly full": onThird(/has only .* free/, leaveFree(20_000), "rm /var/lib/filler"),
  "a disk is full": onThird(
    /disk is full/,
    `cat /dev/zero > /var/lib/filler || true; ${fill}`,
    "rm /var/lib/filler",
  ),
  "the quota is exceeded": onThird(
    /NOSPACE/,
    // The leader disarms the alarm unless its own quota is nearly reached.
    `echo quota-backend-bytes: 2000000 >> ${configFile}; ${restart}; ${leadFromThird}; export ETCDCTL_ENDPOINTS=10.0.0.3:2379; ${fillWithKeys}`,
    `sed -i /^quota/d ${configFile}; ${restart}; etclite ctl alarm disarm`,
  ),
  "the secret is truncated": onThird(
    /truncated or altered/,
    "cp /etc/etclite/cluster-secret .; truncate -s 30 /etc/etclite/cluster-secret",
    "cp cluster-secret /etc/etclite",
  ),
  "the backup target fails": onThird(
    /cannot back up/,
    "chmod 0 /mnt/backup; etclite ctl put a 1",
    "chmod 700 /mnt/backup",
    "--backup-to /mnt/backup",
  ),

  "the leader lacks the backup's setting": onThird(
    /no leader continues the backup/,
    `sed -i s/^backup-to/#backup-to/ ${configFile}; ${restart}; ${leadFromThird}`,
    `sed -i s/^#backup-to/backup-to/ ${configFile}; ${restart}`,
    "--backup-to /mnt/backup",
  ),

  async "a host has another secret, but is still connected"(site) {
    const [first, , third] = await site.start();
    await third.must("etclite utl secret > /etc/etclite/cluster-secret");
    const { status, stdout } = await first.run("etclite ctl status --endpoints 10.0.0.1:2379");
    assert.equal(status, 1);
    assert.match(stdout, /node3: .*another cluster secret/);
  },

  async "the quorum is lost"(site) {
    const [, ...others] = await site.start();
    const run = (script: string) => () => Promise.all(others.map((host) => host.must(script)));
    await observe(site, /has no leader/, run("systemctl kill etclite"), run(restart));
  },

  async "a clock is wrong"(site) {
    const [, , third] = await site.start();
    const setClock = (clock?: string) => () => Object.assign(third, { clock }).must(restart);
    await observe(site, /clock differs by 120 s/, setClock("+2m"), setClock());
  },

  async "the witness is down"(site) {
    const [, , hub] = await startPair(site);
    await observe(
      site,
      /could not take over/,
      () => hub.must("systemctl kill etclite"),
      () => hub.must(restart),
    );
  },

  async "a member leads alone"(site) {
    const [, second] = await startPair(site);
    await observe(
      site,
      /leads alone/,
      () => second.must("systemctl kill etclite"),
      () => second.must(restart),
    );
  },

  async "a certificate expires soon, and lacks the advertised host"(site) {
    const [, , third] = await site.configure();
    await installOwnCa(site);
    const [peerTls] = /^peer-transport[\s\S]*/m.exec(tls.take("allowed-cn"))!;
    const clientTls =
      "client-transport-security: { cert-file: /etc/etclite/member.crt, key-file: /etc/etclite/member.key }\n";
    await site.each(
      `sed -i /^cluster-secret-file/d ${configFile}; cat >> ${configFile}; systemctl start --no-block etclite`,
      peerTls + clientTls,
    );
    await third.must(
      `${ready} --cacert ca.crt; openssl x509 -req -in node3.csr -CA ca.crt -CAkey ca.key -days 9 -out /etc/etclite/member.crt`,
    );
    const { status, stdout } = await third.run(
      "etclite ctl status --insecure-skip-tls-verify --cacert ca.crt --endpoints 10.0.0.3:2379",
    );
    assert.equal(status, 1);
    assert.match(stdout, /node3: .*does not match https:\/\/10.0.0.3:2379.*expires on/);
  },
};
