/**
 * Adds, replaces, moves and removes hosts, and rebuilds a cluster, with the commands of "Routine operations".
 */
import assert from "node:assert/strict";
import { despiteErrors, eventually } from "../../../../src/lib/testing/eventually.ts";
import { configFile, type Host } from "../../../framework/hosts/host.ts";
import { clustering, type GuideHosts, ready } from "./guide-hosts.ts";
import { startPair } from "./guides.ts";

const tokenOf = (host: Host) => host.must("etclite utl join-token");
const readKey = async (host: Host, key: string) =>
  (await host.must(`etclite ctl get ${key} --print-value-only`)).trim();
const backedUp =
  "until etclite utl backups --from /mnt/backup | grep -E 'revisions [0-9]+ to [2-9]'; do sleep 0.5; done";
const loseData = "systemctl kill etclite; rm -r /var/lib/etclite/data";
const start = "systemctl start --no-block etclite";

/** Waits until `host` reports a healthy cluster whose voters are `expected`, as NAME=LAST-OCTET. */
async function requireVoters(host: Host, expected: string): Promise<void> {
  const voters = async () => {
    const { stdout } = await host.run("etclite ctl status -w json");
    const { ok, verdict, members } = JSON.parse(stdout);
    // A pair is never `ok`, because neither member may stop.
    const isHealthy = ok || (members.length === 2 && !/problem/.test(verdict));
    const described = (members as { name: string; role: string; clientURLs: string[] }[])
      .filter(({ role }) => role !== "learner")
      .map(({ name, clientURLs }) => `${name}=${/(\d+):/.exec(clientURLs.join())?.[1]}`);
    return isHealthy && described.join(" ");
  };
  await eventually(`the voters are ${expected}`, async () => (await voters()) === expected, {
    retryOnError: true,
    timeoutMs: 90_000,
  });
}

async function requireRefusal(host: Host, script: string, message: RegExp, input = ""): Promise<void> {
  const { status, stderr } = await host.run(script, input);
  assert.match(stderr, message);
  assert.equal(status, 1);
}

export const membership: Record<string, (site: GuideHosts) => Promise<void>> = {
  async "one host grows to three with its first token, and no lost disk starts a second cluster"(site) {
    const [first, second, third] = [await site.host(1), await site.host(2), await site.host(3)];
    const token = await first.must("etclite init node1=10.0.0.1 --backup-to /mnt/backup --start");
    await first.must(
      `${ready}; etclite ctl put owner first; cp ${configFile} before; systemctl stop etclite`,
    );

    await requireRefusal(second, "etclite join", /set --name/, token);
    await requireRefusal(second, "etclite join --name node1", /init --from-token/, token);
    await second.must("etclite join --name a --start", token);
    await third.must("etclite join --name b --start", token);
    await eventually("the new host waits", () => second.log.includes("can only join"), despiteErrors);

    await first.must(start);
    for (const host of [first, second, third]) await requireVoters(host, "a=2 b=3 node1=1");
    await first.must(`cmp ${configFile} before`);

    await first.must(loseData);
    await requireRefusal(first, "etclite init --from-token", /still runs on a .*, b /, token);

    for (const host of [second, third]) await host.must("systemctl kill etclite");
    await first.must("etclite join --start", token);
    await eventually(
      "the first host waits",
      () => first.log.includes("only when all its members respond"),
      despiteErrors,
    );

    for (const host of [second, third]) await host.must(start);
    await requireVoters(first, "a=2 b=3 node1=1");
    assert.equal(await readKey(first, "owner"), "first");
  },

  async "a single device opens to the network, and its only peer takes over"(site) {
    const [first, second, third] = [await site.host(1), await site.host(2), await site.host(3)];
    const localToken = await first.must("etclite init --start");
    await first.must(`${ready}; etclite ctl put owner first`);
    await requireRefusal(second, "etclite join", /serves only localhost/, localToken);
    await requireRefusal(first, "etclite leave", /only voting member/);

    await first.must("etclite join --address 10.0.0.1 --start");
    await second.must("etclite join --name node2 --start", await tokenOf(first));
    await requireVoters(second, "etclite=1 node2=2");
    await third.must("etclite join --name node3 --start", await tokenOf(second));
    await requireVoters(second, "etclite=1 node2=2 node3=3");

    // No member of the second host's configuration is left.
    await first.must("etclite leave; test -z $(ls /etc/etclite); test -d /var/lib/etclite/data/member");
    await requireVoters(second, "node2=2 node3=3");
    await second.must("systemctl restart etclite");
    await requireVoters(second, "node2=2 node3=3");

    await first.must("etclite join --name etclite --start", await tokenOf(third));
    await requireVoters(first, "etclite=1 node2=2 node3=3");
    assert.equal(await readKey(first, "owner"), "first");
  },

  async "a host is added, moved, replaced and removed"(site) {
    const [first, second, third] = await site.start();
    const fourth = await site.host(4);
    await fourth.must("etclite join --name node4 --start", await tokenOf(first));
    await requireVoters(first, "node1=1 node2=2 node3=3 node4=4");
    assert.match(await first.must(ready), /Notice: .*out of date \(changed: members\)/);
    const token = await tokenOf(first);
    assert.doesNotMatch(await first.must(ready), /Notice/);

    await third.must("ip address flush eth0; ip address add 10.0.0.33/24 dev eth0");
    await third.must("etclite join --address 10.0.0.33 --start");
    await requireVoters(first, "node1=1 node2=2 node3=33 node4=4");

    const impostor = await site.host(6);
    await impostor.must("etclite join --name node4; etclite leave", token);
    await requireRefusal(first, "etclite leave node4", /node4 is running/);
    await site.destroy(fourth);
    await first.must("etclite leave node4; etclite leave node4");
    await requireVoters(first, "node1=1 node2=2 node3=33");

    await site.destroy(second);
    await requireRefusal(first, "etclite leave", /no quorum, because node2/);
    await requireRefusal(first, "etclite join --start", /was not restarted/, token);

    const replacement = await site.host(5);
    await replacement.must("etclite join --name node2 --start", token);
    for (const host of [first, replacement]) await requireVoters(host, "node1=1 node2=5 node3=33");
  },

  async "two hosts move, then two swap their addresses, and then the whole site moves"(site) {
    const hosts = await site.start();
    const [first, second, third] = hosts;
    await first.must("etclite ctl put owner first");
    const memberIds = () => first.must("etclite ctl member list | cut -d , -f 1,3");
    const idsBefore = await memberIds();

    const stopAndReplug = async (...octets: number[]) => {
      for (const [at, octet] of octets.entries()) {
        await hosts[at]!.must(
          `systemctl kill etclite; ip address flush eth0; ip address add 10.0.0.${octet}/24 dev eth0`,
        );
      }
      for (const host of hosts) await host.must("ip neighbour flush all");
    };

    await stopAndReplug(11, 12);
    await first.must("etclite join --address 10.0.0.11 --start");
    await eventually("node1 has moved", async () => {
      const { stdout } = await third.run("etclite ctl member list");
      return stdout.includes("10.0.0.11:2380");
    });
    await second.must("etclite join --address 10.0.0.12 --start");
    await requireVoters(second, "node1=11 node2=12 node3=3");

    await stopAndReplug(12, 11);
    await second.must("etclite join --address 10.0.0.11 --start");
    await first.must("etclite join --address 10.0.0.12 --start");
    await requireVoters(third, "node1=12 node2=11 node3=3");

    await stopAndReplug(21, 22, 23);
    await first.must("etclite join --address 10.0.0.21 --start");
    await second.must("etclite join --address 10.0.0.22 node1=10.0.0.21 --start");
    await third.must("etclite join --address 10.0.0.23 --start", await tokenOf(first));
    for (const host of hosts) await requireVoters(host, "node1=21 node2=22 node3=23");

    // The guide's example: the members keep running while the site moves to another network.
    for (const [at, host] of hosts.entries())
      await host.must(`ip address flush eth0; ip address add 10.1.0.${at + 1}/24 dev eth0`);
    await first.must(clustering.take("node2=10.1.0.2"));
    const token = await tokenOf(first);
    await second.must("etclite join --address 10.1.0.2 --start", token);
    await third.must("etclite join --address 10.1.0.3 --start", token);
    for (const host of hosts) await requireVoters(host, "node1=1 node2=2 node3=3");

    assert.equal(await memberIds(), idsBefore);
    assert.equal(await readKey(third, "owner"), "first");
  },

  async "a member of a pair is moved, and the other is replaced"(site) {
    const [first, second] = await startPair(site);
    await second.must("ip address flush eth0; ip address add 10.0.0.22/24 dev eth0");
    await second.must("etclite join --address 10.0.0.22 --start");
    await requireVoters(first, "node1=1 node2=22");
    await second.must(ready);

    const token = await tokenOf(second);
    await site.destroy(first);
    const replacement = await site.host(3);
    await replacement.must("etclite join --name node1 --start", token);
    await requireVoters(replacement, "node1=3 node2=22");
    assert.match(await replacement.must(ready), /Any one member may stop/);
    assert.equal(await readKey(replacement, "greeting"), "hello");
  },

  async "a member leaves a pair, and the other then serves without the hub"(site) {
    const [first, second, hub] = await startPair(site);
    assert.match(
      await second.must("etclite leave 2>&1"),
      /Keep the witness running until .*"no witness is in use"/,
    );
    await first.must("until etclite ctl status | grep 'no witness is in use'; do sleep 0.5; done");

    await hub.must("systemctl kill etclite");
    await first.must(`sed -i /^witness/d ${configFile}; systemctl restart etclite; ${ready}`);
    assert.equal(await readKey(first, "greeting"), "hello");
  },

  async "the token and the backup rebuild a cluster at other addresses"(site) {
    const [first] = await site.start("--backup-to /mnt/backup");
    await site.each(
      `printf 'backup-delay: 1s\\nlisten-metrics-urls: http://0.0.0.0:2381\\n' >> ${configFile}`,
    );
    assert.match(await first.must(ready), /changed: settings/);
    await site.each(`systemctl restart etclite; ${ready}`);
    const stored = await tokenOf(first);
    await first.must(
      `etclite ctl user add app --no-password --grant /app/; etclite ctl put /app/key kept; ${backedUp}`,
    );

    const hosts = [await site.host(11), await site.host(12), await site.host(13)] as const;
    const rebuild = "etclite init --from-token --start a=10.0.0.11 b=10.0.0.12 c=10.0.0.13";
    await requireRefusal(hosts[0], rebuild, /still runs on node1/, stored);
    for (const host of site.hosts) await site.destroy(host);

    const token = await hosts[0].must(rebuild, stored);
    for (const host of hosts.slice(1)) await host.must("etclite join --start", token);
    await requireVoters(hosts[0], "a=11 b=12 c=13");

    assert.equal(await readKey(hosts[2], "/app/key"), "kept");
    assert.match(await hosts[1].must("etclite ctl user list"), /^app$/m);
    for (const { address } of hosts)
      assert.equal(await hosts[0].must(`curl -f ${address}:2381/readyz`), "ok\n");
    assert.doesNotMatch(await hosts[0].must(ready), /Notice/);
  },
};
