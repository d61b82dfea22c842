/** Three members that know each other by container name, while their addresses change. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../src/lib/testing/eventually.ts";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { exec } from "../../framework/exec.ts";
import type { Scenario, ScenarioContainers } from "./scenario.ts";

export const members = ["etcd1", "etcd2", "etcd3"] as const;
const subnet = "172.30.0";

interface ClusterOptions {
  /** Mutual TLS between the members, whose certificates list only their names. */
  readonly peerTls?: boolean;
  /** Further options of `docker run`. */
  readonly options?: string;
}

export function commandOf(member: string, { peerTls = false }: ClusterOptions = {}): string {
  const peerUrl = (host: string) => `${peerTls ? "https" : "http"}://${host}:2380`;
  const tls = [
    `--peer-cert-file=/tls/${member}.crt --peer-key-file=/tls/${member}.key`,
    "--peer-trusted-ca-file=/tls/ca.crt --peer-client-cert-auth",
  ];
  return [
    `etcd --name=${member} --data-dir=/etcd-data`,
    `--listen-client-urls=http://0.0.0.0:2379 --advertise-client-urls=http://${member}:2379`,
    `--listen-peer-urls=${peerUrl("0.0.0.0")} --initial-advertise-peer-urls=${peerUrl(member)}`,
    `--initial-cluster=${members.map((name) => `${name}=${peerUrl(name)}`).join()}`,
    ...(peerTls ? tls : []),
  ].join(" ");
}

/** Starts the members at the addresses that end in 11, 12 and 13, and waits until all accept writes. */
export async function startCluster(site: ScenarioContainers, cluster: ClusterOptions = {}): Promise<void> {
  await site.engine.run(`network create --subnet=${subnet}.0/24 members`);
  if (cluster.peerTls) await issueCertificates(site.dir);

  for (const [index, member] of members.entries()) await createMember(site, member, 11 + index, cluster);
  await site.untilWritable(...members);
}

async function issueCertificates(dir: string): Promise<void> {
  const ca = await TestCa.create();
  writeFileSync(join(dir, "ca.crt"), ca.cert);
  for (const member of members) {
    const { cert, key } = await ca.issue({ commonName: member, dns: [member] });
    writeFileSync(join(dir, `${member}.crt`), cert);
    writeFileSync(join(dir, `${member}.key`), key);
  }
}

/** `host` is the last byte of the member's address. */
function createMember(
  site: ScenarioContainers,
  member: string,
  host: number,
  cluster: ClusterOptions,
): Promise<void> {
  const network = `--network=members --ip=${subnet}.${host}`;
  const volumes = `-v ${member}:/etcd-data -v ${site.dir}:/tls:ro`;
  return site.start(member, `${network} ${volumes} ${cluster.options ?? ""}`, commandOf(member, cluster));
}

/** Stops members, and starts them at other addresses. `hosts` has the last byte of each new address. */
async function move(site: ScenarioContainers, hosts: Readonly<Record<string, number>>): Promise<void> {
  for (const member of Object.keys(hosts)) {
    await site.stop(member);
    await site.engine.run(`network disconnect members ${member}`);
  }

  for (const [member, host] of Object.entries(hosts)) {
    await site.engine.run(`network connect --ip=${subnet}.${host} members ${member}`);
    await site.engine.run(`start ${member}`);
    assert.equal(await site.engine.addressOf(member), `${subnet}.${host}`);
  }
}

async function makeLeader(site: ScenarioContainers, member: string): Promise<void> {
  const statusOf = async (name: string) => {
    const fields = await site.ctl(name, "endpoint status --write-out=fields");
    const field = (label: string) => BigInt(new RegExp(`"${label}" : (\\d+)`).exec(fields)![1]!);
    return { id: field("MemberID"), leader: field("Leader") };
  };

  await eventually(
    `${member} is the leader`,
    async () => {
      const { id, leader } = await statusOf(member);
      if (id === leader) return true;

      // Only the leader accepts the request.
      await Promise.any(members.map((name) => site.ctl(name, `move-leader ${id.toString(16)}`)));
      return false;
    },
    despiteErrors,
  );
}

/**
 * A follower forwards renewals to the leader on a connection of its own, so writes can work while renewals
 * fail.
 */
async function assertRenewsThrough(site: ScenarioContainers, follower: string): Promise<void> {
  const grant = async (ttl: number) => (await site.ctl(follower, `lease grant ${ttl}`)).split(" ")[1]!;

  // Just after a move, etcd's follower often needs longer for a renewal than the 3 s that etcdctl waits.
  // etclite gets no such allowance.
  if (!site.isEtclite) {
    const probe = await grant(600);
    const renews = async () => (await site.ctl(follower, `lease keep-alive --once ${probe}`)) !== "";
    await eventually(`${follower} renews a lease`, renews, { retryOnError: true, timeoutMs: 40_000 });
  }

  const lease = await grant(6);
  await site.ctl(follower, `put service up --lease=${lease}`);

  const endpoint = `--endpoints=${await site.engine.addressOf(follower)}:2379`;
  const { stdout } = await exec(site.setup.etcdctl, [endpoint, "lease", "keep-alive", lease], {
    timeoutMs: 10_000,
  });
  const renewals = stdout.match(/keepalived/g)?.length ?? 0;
  assert.ok(renewals >= 3, `${renewals} renewals in 10 s`);
  await site.assertValue(follower, "service", "up");
}

export const clusterScenarios: readonly Scenario[] = [
  {
    name: "members with peer TLS restart in turn at new addresses",
    async run(site) {
      await startCluster(site, { peerTls: true });
      await move(site, { etcd3: 23 });
      await site.untilWritable(...members);
      await move(site, { etcd2: 22 });
      await site.untilWritable(...members);
    },
  },
  {
    name: "a follower renews leases after the leader has changed its address",
    async run(site) {
      await startCluster(site);
      await move(site, { etcd3: 23 });
      await site.untilWritable(...members);

      await makeLeader(site, "etcd3");
      await assertRenewsThrough(site, "etcd1");
    },
  },
  ...[false, true].map((peerTls) => ({
    name: `two members exchange their addresses, ${peerTls ? "with" : "without"} peer TLS`,
    async run(site: ScenarioContainers) {
      await startCluster(site, { peerTls });
      await move(site, { etcd2: 13, etcd3: 12 });
      await site.untilWritable(...members);

      await makeLeader(site, "etcd2");
      await assertRenewsThrough(site, "etcd1");
    },
  })),
  {
    name: "a member whose container was removed returns at a new address and catches up",
    async run(site) {
      const cluster = { peerTls: true };
      await startCluster(site, cluster);

      // Meanwhile, its peers find that its name does not exist.
      await site.engine.run("rm --force etcd3");
      await site.untilWritable("etcd1", "etcd2");
      await site.ctl("etcd1", "put missed 1");

      await createMember(site, "etcd3", 23, cluster);
      await site.untilWritable("etcd3");
      await site.assertValue("etcd3", "missed", "1");

      // The quorum now depends on the new container.
      await site.stop("etcd2");
      await site.untilWritable("etcd1", "etcd3");
    },
  },
];
