/** Follows the guides. The only change to their commands is a shared directory instead of S3. */
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { despiteErrors, eventually } from "../../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../../framework/document-session.ts";
import { configFile, type Host } from "../../../framework/hosts/host.ts";
import { type GuideHosts, production, ready, tls } from "./guide-hosts.ts";

export const witness = new CodeBlocks("docs/operations/witness.md");
export const device = new CodeBlocks("docs/operations/single-device.md");
const onShare = (text: string) => text.replace("s3://my-bucket", "/mnt");
const endpoints = (scheme: string) => `--endpoints ${[1, 2, 3].map((at) => `${scheme}://10.0.0.${at}:2379`)}`;
const files = (dir: string, user = "app") =>
  `--cacert ${dir}/ca.crt --cert ${dir}/${user}.crt --key ${dir}/${user}.key`;
const copy = (from: Host, to: Host, name: string) =>
  cpSync(from.homePath(name), to.homePath(name), { recursive: true });
const restart = "systemctl stop etclite; systemctl start --no-block etclite";

export async function startPair(site: GuideHosts): Promise<[Host, Host, Host]> {
  const [hub, first, second] = [await site.host(9), await site.host(1), await site.host(2)];
  site.hosts.push(first, second);
  await hub.must(witness.take("etclite init hub", "ctl cert issue site-7"));
  copy(hub, first, "site-7");
  await second.must(witness.take("etclite join\n"), await first.must(witness.take("--witness-dir")));
  await first.must(witness.take("put greeting hello"));
  return [first, second, hub];
}

export async function installOwnCa(site: GuideHosts): Promise<void> {
  const [first] = site.hosts as [Host];
  await first.must(tls.take("openssl req -x509"));
  for (const [at, host] of site.hosts.entries()) {
    if (at > 0) copy(first, host, "");
    await host.must(tls.take("install -g etclite").replaceAll("node1", `node${at + 1}`));
  }
}

export const guides: Record<string, (site: GuideHosts) => Promise<void>> = {
  async "three hosts, an application, a backup, a replaced host and a restore"(site) {
    const [first, , third] = await site.start();
    await first.must(production.take("ctl cert issue app"));
    const client = await site.host(8);
    copy(first, client, "app");
    assert.match(await client.must(production.take("curl")), /^OK\n.*"value":"hello"/);
    const app = `etcdctl ${endpoints("https")} ${files("app")}`;
    assert.match((await client.run(`${app} put /other v`)).stderr, /permission denied/);
    await site.each(`cat >> ${configFile}`, onShare(production.take("backup-to")));
    await site.each(production.take(".aws/config", "&& systemctl restart"));
    await first.must(ready);
    assert.match((await first.run(onShare(production.take("utl drill")))).stderr, /files are intact/);
    assert.equal(await client.must("curl -f 10.0.0.3:2381/readyz"), "ok\n");

    await site.destroy(third);
    site.hosts[2] = await site.host(3);
    await site.hosts[2].must("etclite join --start", await first.must("etclite utl join-token"));
    await first.must(ready);
    await site.each(
      "! grep -rsF -f /etc/etclite/cluster-secret /mnt /var/log /var/lib /proc/[0-9]*/cmdline ~",
    );
    await site.each("systemctl kill etclite; rm -r /var/lib/etclite/data");
    await site.each(restart);
    await first.must(ready);
    assert.equal(await client.must(`${app} get /app/greeting --print-value-only`), "hello\n");
  },

  async "a leaked certificate stays revoked when its user is added again"(site) {
    const host = await site.host(1);
    const put = (dir: string) =>
      host.run(`etcdctl --endpoints https://localhost:2379 ${files(dir)} put /app/key v`);
    await host.must("etclite init; systemctl start etclite");
    await host.must(`${production.take("ctl cert issue app")}\nmv app leaked`);
    assert.equal((await put("leaked")).status, 0);

    await host.must("etclite ctl user delete app; etclite ctl role delete app");
    await host.must(production.take("ctl cert issue app"));
    assert.equal((await put("app")).status, 0);
    assert.notEqual((await put("leaked")).status, 0);

    await host.must("etclite ctl cert revoke app");
    assert.notEqual((await put("app")).status, 0);
  },

  async "a single device with a backup, and its replacement"(site) {
    const host = await site.host(1);
    await host.must(device.take("init --backup-to"));
    await host.must(`cat >> ${configFile}`, device.take("memory-limit: 128MiB\nrecovery: automatic"));
    assert.match(await host.must(device.take("systemctl start")), /^OK\n[\s\S]*No problems/);

    const hasKey = async () => {
      const { stdout } = await host.run(device.take("utl drill"));
      return /^keys: 1$[\s\S]*^the drill has passed$/m.test(stdout);
    };
    await eventually("the drill restores the key", hasKey, { timeoutMs: 60_000 });
    const token = await host.must(device.take("utl join-token"));
    await site.destroy(host);

    const replacement = await site.host(1);
    await replacement.must(device.take("--from-token"), token);
    await replacement.must("etclite ctl status --wait 100s");
    assert.equal(await replacement.must("etclite ctl get greeting --print-value-only"), "hello\n");
  },

  async "a pair with its hub"(site) {
    const [first, second, hub] = await startPair(site);
    const third = await hub.run(
      "etclite join --name node3 --config-file third/etclite.yml",
      await first.must("etclite utl join-token"),
    );
    assert.match(third.stderr, /admits no third member/);
    const asSite = `etcdctl ${files("site-7", "site-7")} --endpoints`;
    assert.match(
      (await hub.run(`${asSite} 10.0.0.9:2379 put /witness/site-70/record v`)).stderr,
      /permission denied/,
    );
    assert.notEqual(
      (await hub.run("etclite ctl --insecure-skip-tls-verify --endpoints 10.0.0.1:2379 get greeting")).status,
      0,
    );
    await second.must("systemctl kill etclite");
    assert.match(await first.must(witness.take('"still here"')), /^still here$/m);
    await second.must(`systemctl start etclite; ${ready}`);
    assert.match(await first.must(witness.take("witness remove")), /Witness removed/);
    assert.notEqual((await first.run("etclite ctl status")).status, 0);
  },

  async "a pair loses its solo leader"(site) {
    const [first, second] = await startPair(site);
    const token = await first.must("etclite utl join-token");
    await second.must("systemctl kill etclite");
    await first.must(witness.take('"still here"'));
    await site.destroy(first);

    await second.must(restart);
    const status = witness.take("ctl witness status");
    const isRejected = async () => (await second.run(status)).stdout.includes("led alone in term");
    await eventually("the witness rejects the survivor", isRejected, { timeoutMs: 30_000 });

    await second.must(witness.take("force-new-cluster: true", "ctl member list"));
    const replacement = await site.host(1);
    await replacement.must(witness.take("join --name node1"), token);
    await replacement.must(ready);
    assert.equal(await replacement.must("etclite ctl get greeting --print-value-only"), "hello\n");
  },

  async "a site cannot fill the hub, and another site still fails over"(site) {
    const [first, second, hub] = await startPair(site);
    await hub.must(`echo 'quota-backend-bytes: 4194304' >> ${configFile}; systemctl restart etclite`);
    await hub.must(witness.take("ctl cert issue site-7").replaceAll("site-7", "site-8"));

    const put = `etcdctl ${files("site-8", "site-8")} --endpoints 10.0.0.9:2379 put /witness/site-8/record`;
    await hub.must(`${put} small`);
    // Together, these values are twice the quota.
    const flood = await hub.run(`for _ in $(seq 8); do printf %01048576d 0 | ${put} || true; done`);
    assert.match(flood.stderr, /request is too large/);
    assert.equal(await hub.must("etclite ctl alarm list"), "");

    await first.must(ready);
    await second.must("systemctl kill etclite");
    assert.match(await first.must(witness.take('"still here"')), /^still here$/m);
  },

  async "a pair with one clock at 1970, and with both five years ahead"(site) {
    const [first, second] = await startPair(site);
    const put = "until etclite ctl put a 1; do sleep 1; done";
    first.clock = "@1970-01-01 00:01:00";
    await site.each(restart);
    await first.must("until etclite ctl witness status; do sleep 1; done");
    assert.match(first.log, /"ts":"1970-/);
    await second.must(`${put}; systemctl kill etclite`);
    await first.must(put);
    first.clock = second.clock = "+5y";
    await site.each(restart);
    await first.must(`${ready}; ${put}`);
    second.clock = undefined;
    await second.must(put);
  },

  async "a wrong secret is named in both logs"(site) {
    const [first, , third] = await site.configure();
    await third.must("etclite utl secret > /etc/etclite/cluster-secret");
    await site.each(restart);
    await eventually(
      "both have logged it",
      () => [first, third].every(({ log }) => log.includes("another cluster secret")),
      despiteErrors,
    );
  },

  async "one's own CA"(site) {
    const [first] = await site.configure();
    await installOwnCa(site);
    await site.each(
      `sed -i /^cluster-secret-file/d ${configFile}; cat >> ${configFile}; ${restart}`,
      tls.take("allowed-cn"),
    );
    await first.must(
      `${ready} ${files(".", "root")}; etclite ctl ${files(".", "root")} user add patroni:word; openssl verify -x509_strict -CAfile ca.crt node1.crt json.crt`,
    );
    const login = `curl ${files(".", "json")} https://10.0.0.1:2379/v3/auth/authenticate -d '{"name":"patroni","password":"word"}'`;
    assert.match(await first.must(login), /"token"/);
    assert.notEqual((await first.run(`curl ${files(".")} https://10.0.0.2:2380/members`)).status, 0);
  },

  async "a plaintext cluster moves to TLS under writes"(site) {
    const [first] = await site.configure();
    await site.each(
      `rm -r .config; sed -i 's/https/http/g; s/^cluster-secret/#&/' ${configFile}; ${restart}`,
    );
    await first.must(
      `${ready}; etcdctl user add root:word; etcdctl auth enable; etclite ctl cert issue app --offline --cluster-secret-file /etc/etclite/cluster-secret`,
    );
    let flags = `--user root:word ${endpoints("http")}`;
    const roll = async (edit: string) => {
      for (const host of site.hosts) {
        await host.must(`sed -i -E '${edit}' ${configFile}; systemctl restart etclite`);
        await first.must(`${ready} ${flags}`);
      }
    };
    await site.underWrites(
      first,
      () => `etcdctl ${flags}`,
      async () => {
        await roll("s/^#(cluster-secret.*)/\\1\\nauth-token: simple/; /^listen/s/http(.*)/&,https\\1/");
        await roll("/^listen/!s/http:/https:/g");
        flags = `--user root:word --cacert app/ca.crt ${endpoints("https")}`;
        await roll("s/http:[^,]*,//");
      },
    );
    assert.doesNotMatch(await first.must(`etcdctl ${flags} member list`), /http:/);
  },
};
