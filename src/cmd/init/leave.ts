/** `etclite leave`. */
import { rename, rm } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "../../client/client.ts";
import * as methods from "../../client/methods/cluster.ts";
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type { ClusterStateResponse, MemberState } from "../../codec/gen/plain.ts";
import { memberDirOf } from "../../datadir/layout.ts";
import { messageOf } from "../../lib/caught.ts";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import { printable } from "../../lib/printable.ts";
import { quorumOf } from "../../lib/quorum.ts";
import { shellWord } from "../../lib/shell-word.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { DirInUseError, lockDir } from "../../runtime/files/dir-lock.ts";
import { existsBlocking } from "../../runtime/files/exists.ts";
import { hasMember } from "../../server/known-members.ts";
import { trustRecordOf } from "../../server/trust/trust-record.ts";
import { carriedFiles, tokenRecordName } from "../etcdctl/cluster-setup.ts";
import {
  dataDirOf,
  endpointsOf,
  type HostConfig,
  knownMembers,
  listOf,
  localMemberOf,
  readHostConfig,
  settingOf,
} from "../etcdctl/host-config.ts";
import type { CommandCall } from "../flags/command.ts";
import { hasAddressOf } from "./addresses.ts";
import { configFileOf } from "./configure-host.ts";
import { connectAsRoot, memberIdAt, stateAt } from "./connect.ts";
import { removeContext } from "./context.ts";
import { service } from "./service-access.ts";
import { systemctl } from "./start-member.ts";

/** The server counts a peer as healthy 5 s after it has connected. */
const healthyWaitMs = 10_000;
const retryMs = 250;
const requestTimeoutMs = 15_000;

/**
 * The remaining member needs the witness's vote until it has removed the witness, which follows the removal
 * of its peer.
 */
const afterLeavingPair =
  'Keep the witness running until "etclite ctl status" on the remaining host reports "no witness is in use". ' +
  "Then add another host, or delete the witness settings there and restart the member.\n";

/** "elsewhere": the member has this host's name, but was kept, because nothing shows that it is here. */
type Outcome = "removed" | "no member" | "elsewhere";

/** The cluster as one member with a leader sees it. */
interface View {
  readonly endpoint: string;
  readonly state: ClusterStateResponse;
}

export async function leave(call: CommandCall): Promise<void> {
  const { args, output } = call;
  const configFile = configFileOf(call);
  // The configuration gets this name once the member is removed, so that a repeated command need not reach
  // the cluster.
  const leftFile = `${configFile}.left`;

  const isResumed = !existsBlocking(configFile) && existsBlocking(leftFile);
  const host = await readHostConfig(isResumed ? leftFile : configFile);
  const [name = host.name] = args;
  if (name !== host.name) return removeDeadHost(host, name, call);

  // An unset variable must stop the command before it has changed anything.
  const dataDir = dataDirOf(host);
  const ownFiles = ownFilesOf(host);

  const outcome = isResumed ? undefined : await removeMember(host, name);
  if (outcome === "elsewhere") {
    if (configFile === service.configFile) systemctl("stop", "etclite");
    await requireUnusedData(host);
  }

  if (outcome !== undefined) {
    output.err(describeOutcome(outcome, name));
    await rename(configFile, leftFile);
    await nodeDisk.syncDir(dirname(configFile));
  }

  if (configFile === service.configFile) systemctl("stop", "etclite");
  else output.err("If this host's server is still running, stop it.\n");

  await deleteFiles(host, ownFiles);
  await rm(leftFile);
  output.err(
    `Deleted this host's configuration and secret. Its data stays in ${dataDir}.\n` +
      'The secret stays valid. If a copy of it or of a token may remain on this host, run "etclite rotate" on another.\n',
  );
  if (outcome === "elsewhere") return;

  output.err(
    'Update the endpoints of clients, and store the output of "etclite utl join-token" from another host.\n',
  );
  if (host.settings["witness"]) output.err(afterLeavingPair);
}

/**
 * A server in another container can use this host's files without responding at its listeners. If that is the
 * member, it could not start again without them, and a pair would lose its quorum.
 * @throws Error with a remedy if a server has locked the data directory.
 */
async function requireUnusedData(host: HostConfig): Promise<void> {
  const dataDir = dataDirOf(host);
  try {
    const lock = await lockDir(memberDirOf(dataDir));
    lock.release();
  } catch (error) {
    if (!(error instanceof DirInUseError)) return;

    throw new Error(
      `a server uses ${dataDir}, but does not respond at this host's client URLs: if it is the member ${host.name}, ` +
        "run `etclite leave` in its container. If it is a copy, stop it, and run this again",
    );
  }
}

function describeOutcome(outcome: Outcome, name: string): string {
  switch (outcome) {
    case "removed":
      return `Removed ${name} from the cluster.\n`;
    case "no member":
      return `The cluster has no member ${name}.\n`;
    case "elsewhere":
      return (
        `${name} stays in the cluster, because it may belong to another host, of which this one is a copy. ` +
        `To remove it, stop it, and run "etclite leave ${name}" on another member's host.\n`
      );
  }
}

async function removeDeadHost(host: HostConfig, name: string, { output }: CommandCall): Promise<void> {
  const outcome = await removeMember(host, name);
  if (outcome === "no member") {
    const names = (await knownMembers(host)).map((member) => member.name);
    output.err(`${name} is not a member of the cluster. This host knows: ${printable(names.join(", "))}.\n`);
    if (names.includes(name))
      output.err(
        `If it has never joined, delete it from initial-cluster on each host, and restart the members in turn.\n`,
      );
    return;
  }

  // The next command on this host must not use the old list.
  const endMs = performance.now() + 3_000;
  while (hasMember(await knownMembers(host), name) && performance.now() < endMs) await delay(retryMs);

  output.err(
    `Removed ${name} from the cluster. Store the new output of "etclite utl join-token".\n` +
      `That host still has the secret, and joins again if it starts. To prevent that, run: etclite rotate --evict ${shellWord(name)} --force\n`,
  );
  if (host.settings["witness"]) output.err(afterLeavingPair);
}

/** @throws Error with a remedy if the removal is unsafe or fails. */
async function removeMember(host: HostConfig, name: string): Promise<Outcome> {
  const { endpoint, state } = await findView(host, name);
  const leaving = state.members.find(({ member }) => member!.name === name);
  if (leaving === undefined) return "no member";

  const isElsewhere = name === host.name && !(await isOnThisHost(host, leaving));
  if (isElsewhere) return "elsewhere";

  if (name !== host.name && leaving.status !== undefined)
    throw new Error(`${name} is running: run \`etclite leave\` on that host, which also deletes its secret`);
  checkRemaining(host, state, name);

  const client = await connectAsRoot(host.clusterSecretFile, [endpoint]);
  try {
    await requestRemoval(client, leaving.member!.ID, name);
    return "removed";
  } finally {
    client.close();
  }
}

/**
 * Whether the member runs on this host, or is stopped and has this host's address. The configuration alone
 * does not show that: this host may be a copy of the member's, may have been replaced, or may be waiting to
 * replace it.
 */
async function isOnThisHost(
  host: HostConfig,
  { member, is_serving: isServing }: MemberState,
): Promise<boolean> {
  const query = (endpoint: string) => memberIdAt(host.clusterSecretFile, endpoint);
  const localIds = await Promise.all((await localEndpointsOf(host)).map(query));
  if (localIds.includes(member!.ID)) return true;

  // A copy may have the same fixed address. A member that does not serve may have closed its client ports.
  if (isServing) return false;

  const ownUrls = localMemberOf(host).peerUrls;
  const sharedUrls = member!.peerURLs.filter((url) => ownUrls.includes(url));
  const verdicts = await Promise.all(sharedUrls.map((url) => hasAddressOf(parseEtcdUrl(url).hostname)));
  return verdicts.includes(true);
}

/** Returns endpoints of the configured client listeners that cannot lead to another host. */
async function localEndpointsOf(host: HostConfig): Promise<string[]> {
  const endpoints: string[] = [];
  for (const url of listOf(settingOf(host, "listen-client-urls"))) {
    const endpoint = url.replace(/\/\/(0\.0\.0\.0|\[::\]):/, "//localhost:");
    const isLocal = await hasAddressOf(parseEtcdUrl(endpoint).hostname);
    if (isLocal) endpoints.push(endpoint);
  }
  return endpoints;
}

/**
 * Succeeds also if the member is already removed. Retries while the server does not yet count its peers as
 * healthy.
 */
async function requestRemoval(client: Client, id: bigint, name: string): Promise<void> {
  const endMs = performance.now() + healthyWaitMs;
  for (;;) {
    try {
      await client.unary(methods.memberRemove, { ID: id }, { timeoutMs: requestTimeoutMs });
      return;
    } catch (error) {
      if (hasReason(error, "memberNotFound")) return;

      const mayRetry = hasReason(error, "unhealthy") && performance.now() < endMs;
      if (!mayRetry) {
        throw new Error(
          `cannot remove ${name} (${messageOf(error)}): check \`etclite ctl status\`, and run this again`,
        );
      }
    }
    await delay(retryMs);
  }
}

/**
 * Prefers the leaving member's own view: it removes itself only when its peers can continue, and waits until
 * they know.
 */
async function findView(host: HostConfig, name: string): Promise<View> {
  const query = async (endpoint: string): Promise<View[]> => {
    const state = await stateAt(host.clusterSecretFile, endpoint);
    return state === undefined || state.leader === 0n ? [] : [{ endpoint, state }];
  };
  const endpoints = await endpointsOf(host);
  const views = (await Promise.all(endpoints.map(query))).flat();

  const isFromLeader = ({ state }: View) => state.header!.member_id === state.leader;
  const isFromLeaving = ({ state }: View) => {
    const leaving = state.members.find(({ member }) => member!.name === name);
    return state.header!.member_id === leaving?.member?.ID;
  };
  const view = views.find(isFromLeaving) ?? views.find(isFromLeader) ?? views[0];
  if (view !== undefined) return view;

  throw new Error(
    "no member with a leader responds: start a majority of the members, or see docs/operations/disaster-recovery.md if they are lost. " +
      `To abandon the cluster instead, ${abandonAdvice(host)}`,
  );
}

/** The server's own check can be switched off, and does not name the members that are down. */
function checkRemaining(host: HostConfig, { members }: ClusterStateResponse, name: string): void {
  const voters = members.filter(({ member }) => member!.name !== name && !member!.isLearner);
  if (voters.length === 0)
    throw new Error(`${name} is the only voting member: add another host first, or ${abandonAdvice(host)}`);

  const down = voters.filter(({ status }) => status === undefined).map(({ member }) => member!.name);
  if (voters.length - down.length >= quorumOf(voters.length)) return;

  throw new Error(
    `without ${name} the cluster would have no quorum, because ${printable(down.join(", "))} does not respond: start that first, ` +
      `or if it is gone for good, run \`etclite leave ${printable(shellWord(down[0]!))}\``,
  );
}

const abandonAdvice = ({ file, clusterSecretFile }: HostConfig): string =>
  `stop the member and delete ${file} and ${clusterSecretFile}`;

/**
 * Deletes only what `join` has written. The record of the members stays, so that `join` recognizes the data.
 */
async function deleteFiles(host: HostConfig, ownFiles: readonly string[]): Promise<void> {
  const dir = dirname(host.file);
  await removeContext(host);

  for (const file of ownFiles) await rm(file, { force: true });
  await rm(join(dir, tokenRecordName), { force: true });
  await rm(trustRecordOf(host.clusterSecretFile), { force: true });
}

function ownFilesOf(host: HostConfig): string[] {
  const dir = dirname(host.file);
  return Object.entries(carriedFiles)
    .filter(([key, name]) => resolve(dir, settingOf(host, key)) === join(dir, name))
    .map(([, name]) => join(dir, name));
}
