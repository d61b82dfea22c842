/** `--start` of `init` and `join`. */
import { spawnSync } from "node:child_process";
import type { ClusterStateResponse, MemberState } from "../../codec/gen/plain.ts";
import {
  clientUrlOf,
  endpointsOf,
  type HostConfig,
  localMemberOf,
  readHostConfig,
} from "../etcdctl/host-config.ts";
import type { CommandCall } from "../flags/command.ts";
import { isLocalHost } from "./addresses.ts";
import { configFileOf } from "./configure-host.ts";
import { stateAt } from "./connect.ts";
import { service } from "./service-access.ts";

const waitCommand = "etclite ctl status --wait 1m";

/** Must be called before any file is changed. */
export function checkStartFlag(call: CommandCall): void {
  const configFile = configFileOf(call);
  if (!call.flags.bool("start") || configFile === service.configFile) return;

  throw new Error(
    `--start controls the systemd service, which reads ${service.configFile}: omit it, and then run \`etclite --config-file ${configFile}\``,
  );
}

/**
 * Starts or restarts the service with `--start`, and otherwise prints how to.
 * @throws Error if a restart would cost the quorum, or systemctl fails.
 */
export async function startMember(call: CommandCall, { needsRestart = true } = {}): Promise<void> {
  const { flags, output } = call;
  const host = await readHostConfig(configFileOf(call));
  if (!flags.bool("start")) {
    output.err(startAdvice(host, needsRestart));
    return;
  }

  const state = await localStateOf(host);
  const hasLeader = state !== undefined && state.leader !== 0n;
  const isInQuorum = hasLeader && !(await hasLostAddress(host, state));
  if (isInQuorum && state.risk !== "") {
    throw new Error(
      `the files are up to date, but the member was not restarted: ${state.risk} A new secret needs no restart. ` +
        `For other changes, run \`systemctl restart etclite\` after \`${waitCommand}\` succeeds, or now if writes may pause`,
    );
  }

  // A member of a new cluster is ready only once its peers run.
  systemctl("restart", "--no-block", "etclite");
  output.err(`Started the service. To wait for the cluster, run: ${waitCommand}\n`);
}

function startAdvice({ file }: HostConfig, needsRestart: boolean): string {
  const verb = needsRestart ? "restart" : "start";
  const isService = file === service.configFile;
  const command = isService ? `systemctl ${verb} --no-block etclite` : `etclite --config-file ${file}`;

  if (needsRestart) return `Unless the member runs with these settings, start or restart it: ${command}\n`;
  return `This change needs no restart. If the member is stopped, start it: ${command}\n`;
}

/** Resolves with undefined if this host's member responds neither to clients nor to its peers. */
async function localStateOf(host: HostConfig): Promise<ClusterStateResponse | undefined> {
  // Before its restart, the member has no certificate for a new address.
  const advertised = clientUrlOf(localMemberOf(host));
  const loopback = advertised.replace(/\/\/.*:/, "//localhost:");

  const state = await stateAt(host.clusterSecretFile, loopback);
  return state ?? (await stateAt(host.clusterSecretFile, advertised)) ?? stateAtPeers(host);
}

/** A member that has closed its client ports still votes, so its restart can cost the quorum. */
async function stateAtPeers(host: HostConfig): Promise<ClusterStateResponse | undefined> {
  const endpoints = await endpointsOf(host);
  const states = await Promise.all(endpoints.map((endpoint) => stateAt(host.clusterSecretFile, endpoint)));

  const isRunningHere = ({ member, status }: MemberState) =>
    member!.name === host.name && status !== undefined;
  return states.find((state) => state?.members.some(isRunningHere));
}

/** The peers cannot dial such a member, which is a risk that only its restart removes. */
async function hasLostAddress(host: HostConfig, { members }: ClusterStateResponse): Promise<boolean> {
  const own = members.find(({ member }) => member!.name === host.name);
  const recordedUrl = own?.member?.peerURLs[0];
  if (recordedUrl === undefined || localMemberOf(host).peerUrls.includes(recordedUrl)) return false;

  return !(await isLocalHost(new URL(recordedUrl).hostname));
}

export function systemctl(...args: string[]): void {
  const { status, stderr, error } = spawnSync("systemctl", args, {
    encoding: "utf8",
    stdio: ["ignore", "ignore", "pipe"],
  });
  if (status === 0) return;

  const couldRootHelp = error === undefined && process.geteuid?.() !== 0;
  const advice = couldRootHelp ? ": run it again as root" : "";
  throw new Error(`\`systemctl ${args.join(" ")}\` failed (${error?.message ?? stderr.trim()})${advice}`);
}
