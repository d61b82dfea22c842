/** The steps of the guide that several scenarios take. */
import assert from "node:assert/strict";
import { existsSync, linkSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { CodeBlocks } from "../../../framework/document-session.ts";
import type { Host } from "../../../framework/hosts/host.ts";
import { ready, slowRetries } from "./api.ts";
import type { Site } from "./site.ts";

export const guide = new CodeBlocks("docs/operations/k0s.md");

export const managedConfig = (): string => guide.take("storage: { type: etcd }");
export const startManaged = (): string => guide.take("-c /etc/k0s/k0s.yaml\nk0s start");
export const replaceExecutable = (): string => guide.take("k0s stop\ninstall k0s-etclite");

/** Changes commands of the guide so that they install the k0s that has etcd. */
export const unmodified = (commands: string): string => commands.replace("k0s-etclite", "k0s");

/** Saves `config`, which must end within `spec`, as k0s.yaml. Telemetry is turned off. */
export async function configure(host: Host, config: string): Promise<void> {
  await host.must("mkdir -p /etc/k0s; cat > /etc/k0s/k0s.yaml", `${config}  telemetry: { enabled: false }\n`);
}

/** Puts `k0s-etclite` into the host's working directory. Only the first host of a run patches it. */
export async function providePatched({ setup }: Site, host: Host): Promise<void> {
  const shared = join(setup.dir, "k0s-etclite");
  const own = host.homePath("k0s-etclite");
  if (existsSync(shared)) return linkSync(shared, own);

  assert.match(await host.must(guide.take("zip k0s.zip etcd")), /^updating: etcd.*\n$/m);
  linkSync(own, shared);
}

/** Gives `host` a token from `member`, and returns the `commands` of a first controller with that token. */
export async function withToken(member: Host, host: Host, commands: string): Promise<string> {
  await member.must(guide.take("k0s token create"));
  const token = readFileSync(member.homePath("controller.token"), "utf8");
  await host.must("cat > /etc/k0s/controller.token", token);

  return commands.replace(/^k0s install controller/m, "$& --token-file /etc/k0s/controller.token");
}

/** Runs `commands` on a controller with the variables for `etclite ctl`. */
export const withVariables = (host: Host, commands: string): Promise<string> =>
  host.must(guide.take("export ETCDCTL_ENDPOINTS") + commands);

/** Removes `leaving` through `staying`, and returns the addresses of the remaining members. */
export async function remove(staying: Host, leaving: Host): Promise<string[]> {
  const commands = guide.take("k0s etcd leave").replace("10.0.0.3", leaving.address);
  // As in etcd, members count as unhealthy for the first few seconds after connecting.
  const output = await eventually(`${leaving.name} is removed`, () => staying.must(commands), slowRetries);

  const { members } = JSON.parse(output.trim().split("\n").at(-1)!) as { members: Record<string, string> };
  return Object.values(members)
    .map((url) => new URL(url).hostname)
    .toSorted();
}

/** Switches controllers on, starts k0s as systemd would, and waits until all are ready. */
export async function boot(...hosts: readonly Host[]): Promise<void> {
  for (const host of hosts) {
    await host.switchOn();
    await host.must("k0s start");
  }
  for (const host of hosts) await ready(host);
}

/** Asserts which program the controller runs as its etcd. */
export async function assertRuns(host: Host, program: "etcd" | "etclite"): Promise<void> {
  const { status, stderr } = await host.run("cmp /proc/$(pgrep -x etcd)/exe /usr/local/bin/etclite");
  assert.equal(status, program === "etclite" ? 0 : 1, `${host.name} does not run ${program} ${stderr}`);
}
