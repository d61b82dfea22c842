/** Follows "Rotate the secret" and "Evict a stolen host" in docs/operations/tls.md. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { despiteErrors, eventually } from "../../../../src/lib/testing/eventually.ts";
import { configFile, type Host } from "../../../framework/hosts/host.ts";
import { type GuideHosts, production, ready, tls } from "./guide-hosts.ts";
import { startPair } from "./guides.ts";

const [rotate, issue, finish, evict] = [
  tls.take("etclite rotate\n"),
  tls.take("app-new"),
  tls.take("rotate --finish"),
  tls.take("rotate --evict"),
];
const files = (dir: string) => `--cacert ${dir}/ca.crt --cert ${dir}/app.crt --key ${dir}/app.key`;
const all = `--endpoints ${[1, 2, 3].map((at) => `https://10.0.0.${at}:2379`)}`;
const local = "etclite ctl --endpoints https://localhost:2379";
const retry = (command: string) => `until ${command}; do sleep 0.5; done`;
/** Switches all three files at once, so that no client reads a certificate and the key of another. */
const install = `${issue}\nmv app-new app-$$; ln -sfn app-$$ current`;

async function rejection(host: Host, script: string, input?: string): Promise<string> {
  const { status, stderr } = await host.run(script, input);
  assert.notEqual(status, 0, script);
  return stderr;
}

async function requireLockedOut(thief: Host, member: Host): Promise<void> {
  await member.must(retry(`${local} put later confidential`));
  await rejection(thief, `${local} put planted 1`);
  await rejection(thief, "etclite ctl --insecure-skip-tls-verify --endpoints 10.0.0.1:2379 get later");
  assert.doesNotMatch((await thief.run(`${local} get later --consistency s`)).stdout, /confidential/);
  assert.equal(await member.must(`${local} get planted`), "");
}

export const rotation: Record<string, (site: GuideHosts) => Promise<void>> = {
  async "two rotations fail no request, and a running client keeps its lease"(site) {
    const [first, second, third] = await site.start();
    await first.must(
      `${production.take("ctl cert issue app")}\nln -s app current; etclite ctl user add web:word`,
    );
    const app = `etcdctl ${all} ${files("current")}`;
    const lease = (await first.must(`${app} lease grant 9`)).split(" ")[1];
    await first.must(`${app} lease keep-alive ${lease} >> renewals 2> errors &`);
    const curl = "curl -fsS --cacert app/ca.crt https://10.0.0.";
    const login = `${curl}1:2379/v3/auth/authenticate -d '{"name":"web","password":"word"}'`;

    const rotateOnce = async () => {
      const token = await first.must(rotate);
      assert.equal(await first.must(rotate), token);
      assert.match(await rejection(first, `${finish.trim()} --force`), /would lose the quorum/);
      assert.match(await rejection(second, rotate), /node1 has a newer secret/);
      await second.must("etclite join", token);
      assert.match(await rejection(second, finish), /node3 has the old secret[\s\S]*user app has an old/);
      assert.match(await third.must("etclite ctl status"), /old secret: node3 .*old certificate: app /);
      assert.doesNotMatch(
        await first.must(`etclite ctl ${all} ${files("current")} status`),
        /certificate: app/,
      );

      const authToken = JSON.parse(await first.must(login)).token;
      await first.must(`${curl}3:2379/v3/lease/grant -H 'Authorization: ${authToken}' -d '{"TTL":5}'`);
      await third.must("etclite join", token);
      await first.must(install);
      await second.must(finish);
    };
    const failures = await site.underWrites(
      first,
      () => app,
      () => rotateOnce().then(rotateOnce),
    );
    assert.deepEqual(failures, []);

    const textOf = (name: string) => readFileSync(first.homePath(name), "utf8");
    assert.doesNotMatch(textOf("renewals"), /expired/, textOf("errors"));
    await first.must(": > renewals");
    await eventually(
      "the lease is renewed",
      async () => assert.match(textOf("renewals"), /keepalived/, textOf("errors")),
      despiteErrors,
    );
    assert.doesNotMatch(await first.must(ready), /rotation/);
    await rejection(first, `etcdctl ${all} ${files("app")} get /app/`);
  },

  async "a rotation with one host switched off"(site) {
    const [first, second, third] = await site.start();
    const oldToken = await first.must("etclite utl join-token");
    await third.must("systemctl stop etclite");
    const token = await first.must(rotate);
    await second.must("etclite join", token);
    assert.match(await rejection(second, "etclite join", oldToken), /superseded/);
    assert.match(await rejection(first, finish), /node3 does not respond.*\n.*--force/);

    await first.must(`${finish.trim()} --force; ${retry("etclite ctl put a 1")}`);
    await third.must("systemctl start --no-block etclite");
    await rejection(third, `${local} get a`);
    await third.must("etclite join", token);
    await third.must(ready);
  },

  async "an eviction during a rotation locks out the host and removes the members it has added"(site) {
    const [first, second, thief] = await site.start();
    await thief.must("etclite join", await second.must(rotate));
    let plaintextConnections = 0;
    await using spy = createServer((socket) => {
      plaintextConnections++;
      socket.destroy();
    });
    await once(spy.listen(2380), "listening");
    await thief.must(retry("etclite ctl member add spy --learner --peer-urls http://10.0.0.254:2380"));

    const token = await first.must(evict);
    assert.equal(await first.must(evict), token);
    await second.must("etclite join", token);
    await requireLockedOut(thief, first);
    await first.must(retry(`[ $(${local} member list | wc -l) = 2 ]`));
    assert.match(await first.must(`${local} member list`), /^(.*node[12].*\n){2}$/);
    assert.equal(plaintextConnections, 0);

    await site.destroy(thief);
    const replacement = await site.host(3);
    await replacement.must("etclite join --name node3; systemctl start etclite", token);
    assert.match(await first.must(ready), /Any one member may stop/);
  },

  async "an eviction while the remaining members are stopped"(site) {
    const [first, second, thief] = await site.start();
    await first.must(production.take("ctl cert issue app"));
    for (const host of [first, second]) await host.must("systemctl stop etclite");
    await second.must("etclite join", await first.must(evict));
    for (const host of [first, second]) await host.must("systemctl start --no-block etclite");

    await requireLockedOut(thief, first);
    await first.must(retry(`[ $(${local} member list | wc -l) = 2 ]`));
    await first.must(`${issue}\netcdctl ${all} ${files("app-new")} put /app/a 1`);
    await rejection(first, `etcdctl ${all} ${files("app")} --cacert app-new/ca.crt get /app/a`);
  },

  async "an eviction from a pair without a witness"(site) {
    const [first, thief] = [await site.host(1), await site.host(3)];
    site.hosts.push(first, thief);
    await thief.must("etclite join", await first.must("etclite init node1=10.0.0.1 node3=10.0.0.3"));
    await site.each("systemctl start --no-block etclite");
    await first.must(retry("etclite ctl put a 1"));

    assert.match(await rejection(first, evict), /no quorum without node3.*--force.*force-new-cluster/);
    await first.must(`${evict.trim()} --force; echo force-new-cluster: true >> ${configFile}`);
    await first.must("systemctl restart etclite");
    await requireLockedOut(thief, first);
  },

  async "an eviction from a pair with a witness"(site) {
    const [first, thief, hub] = await startPair(site);
    assert.match(await rejection(first, "etclite rotate --evict node2"), /witness's credentials.*--force/);

    await hub.must("etclite ctl cert revoke site-7; etclite ctl cert issue site-7 --out /mnt/new");
    await first.must(
      "cp /mnt/new/site-7.crt /etc/etclite/witness.crt; cp /mnt/new/site-7.key /etc/etclite/witness.key",
    );
    await first.must("etclite rotate --evict node2 --force");
    await requireLockedOut(thief, first);
    await first.must(retry(`[ $(${local} member list | wc -l) = 1 ]`));
  },

  async "a token from before a rotation does not restore the backup"(site) {
    const host = await site.host(1);
    const oldToken = await host.must("etclite init node1=10.0.0.1 --backup-to /mnt/backup");
    await host.must(`echo backup-delay: 1s >> ${configFile}; systemctl start etclite`);
    await host.must(`${production.take("ctl cert issue app")}\ncp -r app /mnt/retired`);
    const token = await host.must(rotate);
    await host.must(`${issue}\ncp -r app-new /mnt/current; ${finish}`);
    await host.must("etclite ctl put /app/key confidential; systemctl stop etclite");
    await site.destroy(host);

    const rebuilt = await site.host(1);
    const get = (dir: string) => `etcdctl --endpoints 10.0.0.1:2379 ${files(dir)} get /app/key`;
    await rebuilt.must("etclite init --from-token --start", oldToken);
    await eventually(
      "the log names the retired secret",
      () => /secret.*retired|retired.*secret/.test(rebuilt.log),
      despiteErrors,
    );
    await rejection(rebuilt, get("/mnt/retired"));

    await rebuilt.must("etclite join", token);
    assert.match(await rebuilt.must(retry(get("/mnt/current"))), /confidential/);
    await rejection(rebuilt, get("/mnt/retired"));
  },
};
