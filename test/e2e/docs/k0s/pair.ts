/** The scenarios with two controllers: etclite with a witness, and etcd as the control. */
import assert from "node:assert/strict";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../../framework/document-session.ts";
import { mustExec } from "../../../framework/exec.ts";
import type { Host } from "../../../framework/hosts/host.ts";
import { assertHas, type Metadata, ready, slowRetries, writeEventually } from "./api.ts";
import {
  assertRuns,
  boot,
  configure,
  guide,
  managedConfig,
  providePatched,
  remove,
  startManaged,
  unmodified,
  withToken,
  withVariables,
} from "./guide.ts";
import { failOver, printFigure, printMemory } from "./measure.ts";
import { copy, type Site } from "./site.ts";
import { Worker } from "./worker.ts";

const witnessGuide = new CodeBlocks("docs/operations/witness.md");

/** The guide's `externalAddress`. */
const virtualAddress = "10.0.0.100";

const failoverLimitMs = 30_000;

const pairConfig = (): string => guide.take("witness-cacert");
const startPaired = (): string => guide.take("k0s.yaml\ninstall -D -o etcd");

/** Returns the hub, with the directory `site-7` in its working directory. */
async function startHub(site: Site): Promise<Host> {
  const hub = await site.host(9);
  await hub.must(witnessGuide.take("etclite init hub", "ctl cert issue site-7"));
  return hub;
}

/** Moves the virtual address as keepalived would. Its previous host must be off, or be `host`. */
async function takeVirtualAddress(host: Host): Promise<void> {
  await host.must(`ip address replace ${virtualAddress}/24 dev eth0`);
  await mustExec("ip", ["neighbour", "flush", "to", virtualAddress]);
}

async function awaitRedundancy(host: Host): Promise<void> {
  assert.match(await withVariables(host, guide.take("status --wait 2m")), /Any one member may stop/);
}

async function leaderFirst(controllers: readonly Host[]): Promise<[leader: Host, follower: Host]> {
  const [one, other] = controllers as [Host, Host];
  const status = await withVariables(one, "etclite ctl endpoint status -w fields");
  const field = (name: string) => new RegExp(`^"${name}" : (\\d+)`, "m").exec(status)![1];
  return field("Leader") === field("MemberID") ? [one, other] : [other, one];
}

/** Returns the objects that `survivor` has acknowledged. */
async function assertFailsOver(failing: Host, survivor: Host, role: string): Promise<readonly Metadata[]> {
  const { elapsedMs, written } = await failOver(failing, survivor, failoverLimitMs);
  assert.ok(elapsedMs !== undefined, "no write has succeeded");
  printFigure(`the next write succeeds ${Math.round(elapsedMs)} ms after the ${role}'s failure`);
  return written;
}

/** Gives both scenarios the same work before their memory is compared. */
async function writeObjects(controllers: readonly Host[]): Promise<Metadata[]> {
  const written: Metadata[] = [];
  for (let round = 0; round < 100; round++) {
    for (const host of controllers) written.push(await writeEventually(host));
  }
  return written;
}

export async function pair(site: Site): Promise<void> {
  const [hub, first, second] = [await startHub(site), await site.host(1), await site.host(2)];
  await using worker = new Worker(site.setup);
  const written: Metadata[] = [];
  let controllers = [first, second];

  const prepare = async (host: Host) => {
    copy(hub, host, "site-7");
    await providePatched(site, host);
    await configure(host, pairConfig());
  };

  await site.step("two controllers start with a witness", async () => {
    for (const host of controllers) await prepare(host);
    await takeVirtualAddress(first);
    await first.must(startPaired());
    await second.must(await withToken(first, second, startPaired()));
    await awaitRedundancy(second);

    written.push(...(await writeObjects(controllers)));
    for (const host of controllers) await printMemory(host, "etclite");
  });

  await site.step("a worker joins, and runs a Pod", async () => {
    await worker.join(first);
    await worker.runPod(first, "before");
  });

  for (const role of ["leader", "follower"]) {
    await site.step(`writes continue and the Pod survives when the ${role} is switched off`, async () => {
      const [leader, follower] = await leaderFirst(controllers);
      const [failing, survivor] = role === "leader" ? [leader, follower] : [follower, leader];
      const podBefore = await worker.identifyPod(survivor, "before");

      const startMs = performance.now();
      written.push(...(await assertFailsOver(failing, survivor, role)));

      await takeVirtualAddress(survivor);
      assert.match(await survivor.must(guide.take("create configmap")), /created\n.*deleted/);
      await worker.runPod(survivor, `after-${role}`);
      printFigure(`a new Pod runs ${Math.round((performance.now() - startMs) / 1000)} s after that failure`);
      assert.deepEqual(await worker.identifyPod(survivor, "before"), podBefore);

      await boot(failing);
      await awaitRedundancy(failing);
      await assertHas(failing, written);
    });
  }

  await site.step("after a power cut of the site, one controller serves alone", async () => {
    await worker[Symbol.asyncDispose]();
    await Promise.all(controllers.map((host) => host.switchOff()));
    await boot(second);
    await takeVirtualAddress(second);

    written.push(await writeEventually(second));
    await assertHas(second, written);
  });

  await site.step("the dead controller is replaced", async () => {
    assert.deepEqual(await remove(second, first), [second.address]);

    const replacement = await site.host(3);
    await prepare(replacement);
    await replacement.must(await withToken(second, replacement, startPaired()));
    await awaitRedundancy(replacement);
    await assertHas(replacement, written);
    controllers = [second, replacement];
  });

  await site.step("both controllers go back to etcd", async () => {
    await withVariables(second, guide.take("witness remove"));
    for (const host of controllers) await configure(host, pairConfig().replace(/^ +etcd:\n[\s\S]*/m, ""));
    for (const host of controllers) {
      await host.must("k0s stop; k0s start");
      await ready(host);
    }

    await withVariables(second, guide.take("downgrade enable"));
    for (const host of controllers) {
      await withVariables(host, guide.take("--to-etcd"));
      await assertRuns(host, "etcd");
      written.push(await writeEventually(host));
    }
    for (const host of controllers) await assertHas(host, written);
  });
}

export async function control(site: Site): Promise<void> {
  const [first, second] = [await site.host(1), await site.host(2)];
  const controllers = [first, second];
  const written: Metadata[] = [];

  await site.step("two controllers start with etcd", async () => {
    for (const host of controllers) await configure(host, managedConfig());
    await first.must(unmodified(startManaged()));
    await second.must(await withToken(first, second, unmodified(startManaged())));

    const hasPromoted = async () => !(await withVariables(first, "etclite ctl member list")).includes("true");
    await eventually("both members vote", hasPromoted, slowRetries);

    written.push(...(await writeObjects(controllers)));
    for (const host of controllers) {
      await assertRuns(host, "etcd");
      await printMemory(host, "etcd");
    }
  });

  await site.step("writes stop until the follower is back", async () => {
    const [leader, follower] = await leaderFirst(controllers);
    const { elapsedMs } = await failOver(follower, leader, failoverLimitMs);
    assert.equal(elapsedMs, undefined);
    printFigure(`no write succeeds within ${failoverLimitMs} ms of the follower's failure`);

    await boot(follower);
    written.push(await writeEventually(leader));
  });

  await site.step("the same controllers fail over once they have switched to etclite", async () => {
    const hub = await startHub(site);
    for (const host of controllers) {
      copy(hub, host, "site-7");
      await providePatched(site, host);
      await configure(host, pairConfig().replace(/^ +api:\n.*\n/m, ""));
      await host.must(guide.take("k0s stop\ninstall -D"));
    }
    await awaitRedundancy(second);

    const [leader, follower] = await leaderFirst(controllers);
    written.push(...(await assertFailsOver(leader, follower, "leader")));
    await assertHas(follower, written);
  });
}
