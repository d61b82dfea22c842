/** One cluster from its first host to its rebuild, while a Kubernetes API server writes to it. */
import assert from "node:assert/strict";
import { cpSync, existsSync } from "node:fs";
import { join } from "node:path";
import { despiteErrors, eventually } from "../../../../src/lib/testing/eventually.ts";
import { type ApiServer, ControlPlanes, kubeBinaries } from "../../../compat/kubernetes/control-planes.ts";
import type { Host } from "../../../framework/hosts/host.ts";
import { assertNothingLost, Ledger, revisionsOf } from "../../../framework/ledger.ts";
import { type GuideHosts, ready } from "./guide-hosts.ts";

const configMaps = "/api/v1/namespaces/default/configmaps";
const keyPrefix = "/registry/configmaps/default/";
const backup = "/mnt/backup";
/** The API server cannot change its endpoints, so it gets every address that a member will have. */
const addresses = [1, 2, 3, 4].map((number) => `https://10.0.0.${number}:2379`);

/** An API server with the files of the user `kube`, and a client that creates objects without a pause. */
class KubeWriter {
  readonly ledger = new Ledger();
  readonly failures: string[] = [];
  readonly #world: ControlPlanes;
  readonly #files: string;
  #api: ApiServer | undefined;
  #writing: Promise<void> | undefined;
  #count = 0;

  constructor(world: ControlPlanes) {
    this.#world = world;
    this.#files = world.createDir("etcd-client");
  }

  /** Replaces the files, which a running API server reads for each new connection, except the CA's. */
  install(host: Host, dir: string): void {
    cpSync(host.homePath(dir), this.#files, { recursive: true });
  }

  async start(): Promise<void> {
    const members = addresses.map((clientUrl) => ({ clientUrl }));
    this.#api = await this.#world.startApi(members, [
      `--etcd-cafile=${join(this.#files, "ca.crt")}`,
      `--etcd-certfile=${join(this.#files, "kube.crt")}`,
      `--etcd-keyfile=${join(this.#files, "kube.key")}`,
    ]);
    this.#writing = this.#write(this.#api);
  }

  async #write(api: ApiServer): Promise<void> {
    while (this.#api === api) {
      const name = `made-${++this.#count}`;
      const object = { apiVersion: "v1", kind: "ConfigMap", metadata: { name } };
      const { status, text } = await api.client
        .send("POST", configMaps, object, undefined, 15_000)
        .catch((error: Error) => ({ status: 0, text: error.message }));

      if (status === 201)
        this.ledger.acknowledge(keyPrefix + name, Number(JSON.parse(text).metadata.resourceVersion));
      else this.failures.push(`${name}: ${status} ${text.slice(0, 300)}`);
    }
  }

  progress(): Promise<void> {
    return this.ledger.progress(20, { timeoutMs: 90_000 });
  }

  /** Runs one stage while writes continue, and resolves with the requests that failed meanwhile. */
  async during(stage: string, body: () => Promise<void>): Promise<string[]> {
    await this.progress();
    const [attemptsBefore, failuresBefore] = [this.#count, this.failures.length];
    await body();
    await this.progress();

    const failures = this.failures.slice(failuresBefore);
    console.log(`${stage}: ${failures.length} of ${this.#count - attemptsBefore} writes failed`);
    return failures;
  }

  async assertStored(host: Host): Promise<void> {
    const acknowledged = this.ledger.permanent;
    const json = await host.must(`etclite ctl get ${keyPrefix} --prefix --keys-only -w json`);
    assertNothingLost(revisionsOf(JSON.parse(json)), acknowledged);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const api = this.#api;
    this.#api = undefined;
    await this.#writing;
    await api?.stop();
  }
}

/**
 * Runs etcdctl on `host` with the files in `dir`, and the CAs in `caDir`, so that only the certificate can be
 * the obstacle.
 */
async function isAdmitted(host: Host, target: Host, dir: string, caDir: string): Promise<boolean> {
  assert.ok(existsSync(host.homePath(`${dir}/kube.key`)));
  const files = `--cacert ${caDir}/ca.crt --cert ${dir}/kube.crt --key ${dir}/kube.key`;
  const { status } = await host.run(
    `etcdctl ${files} --endpoints ${target.address}:2379 get /registry/health`,
  );
  return status === 0;
}

export interface LifeOptions {
  readonly dir: string;
  readonly binary: string;
  /** Has kube-apiserver. Default: it is built. */
  readonly kubernetesDir: string | undefined;
}

export async function wholeLife(
  site: GuideHosts,
  { dir, binary, kubernetesDir }: LifeOptions,
): Promise<void> {
  const world = await ControlPlanes.create(dir, binary, await kubeBinaries(kubernetesDir));
  const operator = await site.host(8);
  let first = await site.host(1);
  let second = await site.host(2);
  let third = await site.host(3);
  await using kube = new KubeWriter(world);

  /** Issues files for the API server, and keeps a copy on the operator's host. */
  const issue = async (name: string) => {
    await first.must(`etclite ctl cert issue kube --out ${name}`);
    cpSync(first.homePath(name), operator.homePath(name), { recursive: true });
    kube.install(first, name);
  };
  const assertOnlyAdmitted = async (current: string, retired: readonly string[], hosts: readonly Host[]) => {
    for (const host of hosts) {
      assert.equal(await isAdmitted(operator, host, current, current), true, `${current} on ${host.address}`);
      for (const name of retired)
        assert.equal(await isAdmitted(operator, host, name, current), false, `${name} on ${host.address}`);
    }
  };

  let token = await first.must(`etclite init node1=10.0.0.1 --backup-to ${backup} --start`);
  await first.must(`${ready}; etclite ctl user add kube --no-password --grant /registry/`);
  await issue("original");
  await kube.start();

  const whileGrowing = await kube.during("from one host to three", async () => {
    await second.must("etclite join --name node2 --start", token);
    await third.must("etclite join --name node3 --start", token);
    await eventually(
      "three voters",
      async () => /Any one member may stop/.test(await first.must(ready)),
      despiteErrors,
    );
  });
  assert.deepEqual(whileGrowing, []);

  await kube.during("a host dies", () => site.destroy(third));
  const whileReplacing = await kube.during("its replacement", async () => {
    third = await site.host(4);
    await third.must("etclite join --name node3 --start", await first.must("etclite utl join-token"));
    await eventually(
      "the new host votes",
      async () => /node3 .*10\.0\.0\.4/.test(await first.must(ready)),
      despiteErrors,
    );
  });
  assert.deepEqual(whileReplacing, []);

  await kube.during("a host is switched off", async () => void (await second.must("systemctl kill etclite")));
  const whileRotating = await kube.during("a rotation", async () => {
    token = await first.must("etclite rotate");
    await third.must("etclite join", token);
    await issue("rotated");
    assert.match((await first.run("etclite rotate --finish")).stderr, /node2/);

    await second.must("systemctl start etclite");
    await eventually(
      "status names the late host",
      async () => /node2/.test(await noticesOf(first)),
      despiteErrors,
    );
    await second.must("etclite join", token);
    await eventually(
      "the rotation can finish",
      async () => {
        await first.must("etclite rotate --finish");
        return true;
      },
      despiteErrors,
    );
  });
  assert.deepEqual(whileRotating, []);
  await assertOnlyAdmitted("rotated", ["original"], [first, second, third]);
  await kube.assertStored(first);

  // The stolen host keeps running, and its network stays connected.
  const thief = third;
  const stolenToken = token;
  await kube.during("a theft", async () => {
    token = await first.must("etclite rotate --evict node3");
    await second.must("etclite join", token);
    await eventually(
      "the thief is removed",
      async () => !/node3/.test(await first.must("etclite ctl member list")),
      despiteErrors,
    );
    await issue("evicted");
    await kube[Symbol.asyncDispose]();
    await kube.start();
  });
  await assertOnlyAdmitted("evicted", ["original", "rotated"], [first, second]);
  await assertLockedOut(thief, first, stolenToken);
  await site.destroy(thief);
  await kube.assertStored(first);

  // The eviction's token lists only the members that the thief cannot have added.
  assert.match(await first.must("etclite ctl status || true"), /token.*out of date/);
  token = await first.must("etclite utl join-token");
  await rebuild();
  await assertOnlyAdmitted("evicted", ["original", "rotated"], [first, second]);

  async function rebuild(): Promise<void> {
    const backedUpRevision = async () =>
      Number(/revision (\d+)/.exec(await operator.must(`etclite utl drill --from ${backup} 2>&1`))![1]);
    const revisionAfterTheft = kube.ledger.lastRevision;
    await eventually(
      "the eviction is backed up",
      async () => (await backedUpRevision()) >= revisionAfterTheft,
      despiteErrors,
    );

    await kube.during("a rebuild", async () => {
      await Promise.all([first, second].map((host) => site.destroy(host)));
      const lostCount = kube.ledger.rollBackTo(await backedUpRevision());
      console.log(`${lostCount} acknowledged writes were not backed up`);

      first = await site.host(1);
      second = await site.host(2);
      await second.must("etclite join --start", await first.must("etclite init --from-token --start", token));
      await eventually(
        "the backup is restored",
        async () => (await first.run("etclite ctl get a")).status === 0,
        despiteErrors,
      );
    });
    await kube.assertStored(second);
  }
}

async function noticesOf(host: Host): Promise<string> {
  const { stdout } = await host.run("etclite ctl status");
  return stdout
    .split("\n")
    .filter((line) => /secret/.test(line))
    .join("\n");
}

/** The thief has root on its host, with the old secret and the old token. */
async function assertLockedOut(thief: Host, honest: Host, token: string): Promise<void> {
  await honest.must("etclite ctl put later confidential");
  const direct = `etclite ctl --insecure-skip-tls-verify --endpoints https://${honest.address}:2379`;
  const local = "etclite ctl --endpoints https://localhost:2379";
  const rejoin = "systemctl kill etclite; rm -r /var/lib/etclite/data; etclite join --name node5 --start";

  for (const attempt of [`${direct} get later`, `${direct} put planted 1`, `${local} put planted 1`])
    assert.notEqual((await thief.run(attempt)).status, 0, attempt);
  assert.doesNotMatch((await thief.run(`${local} get later --consistency s`)).stdout, /confidential/);

  await thief.run(`rm /etc/etclite/*; ${rejoin}`, token);
  await eventually(
    "its peers have rejected it",
    () => /certificate|cluster secret/.test(thief.log),
    despiteErrors,
  );
  assert.doesNotMatch(await honest.must("etclite ctl member list"), /node[35]/);
  assert.equal(await honest.must("etclite ctl get planted"), "");
}
