/** `etclite rotate`: replaces the cluster secret with an overlap, or at once to evict a host. */
import { setTimeout as delay } from "node:timers/promises";
import type { Client } from "../../client/client.ts";
import * as admin from "../../client/methods/admin.ts";
import type { MemberState } from "../../codec/gen/plain.ts";
import { messageOf } from "../../lib/caught.ts";
import { printable } from "../../lib/printable.ts";
import { quorumOf } from "../../lib/quorum.ts";
import { shellWord } from "../../lib/shell-word.ts";
import { hasMember, parseMembers } from "../../server/known-members.ts";
import { readHostTrust } from "../../server/trust/trust-record.ts";
import {
  crossCertificatesMax,
  evictionIdOf,
  formatSecretFile,
  generateSecret,
  readSecretFile,
  type SecretFile,
  secretIdOf,
} from "../../transport/tls/cluster-secret.ts";
import {
  currentIdOf,
  finishRotation,
  startEviction,
  startRotation,
} from "../../transport/tls/secret-rotation.ts";
import {
  endpointsOf,
  type HostConfig,
  knownMembers,
  listOf,
  localMemberOf,
  readHostConfig,
  settingOf,
} from "../etcdctl/host-config.ts";
import { replaceOwnedFile } from "../etcdctl/host-files.ts";
import { memberNameOf, rotationProgressOf } from "../etcdctl/rotation-progress.ts";
import type { CommandCall } from "../flags/command.ts";
import { printResult } from "../flags/print-result.ts";
import { configFileOf } from "./configure-host.ts";
import { connectAsRoot } from "./connect.ts";
import { printToken } from "./current-token.ts";
import { stolenCredentials } from "./stolen-credentials.ts";

/** A member waits up to 6 s for each peer that does not respond. */
const timeoutMs = 15_000;
/** An eviction does not wait longer for this host's member, because it also works without one. */
const localTimeoutMs = 3_000;
/** How long `--finish` waits for members to reload their files, and for clients to reconnect. */
const settleRounds = 4;
const settleRoundMs = 1_000;

interface Rotation {
  readonly call: CommandCall;
  readonly host: HostConfig;
  readonly file: SecretFile;
}

export async function secret(call: CommandCall): Promise<void> {
  const secret = generateSecret().trimEnd();
  printResult(call, { secret }, [secret]);
}

export async function rotate(call: CommandCall): Promise<void> {
  const { flags } = call;
  const isEviction = flags.isGiven("evict");
  if (isEviction && flags.bool("finish"))
    throw new Error("an eviction finishes by itself: run it without --finish");

  const host = await readHostConfig(configFileOf(call));
  const rotation = { call, host, file: await readSecretFile(host.clusterSecretFile) };
  if (isEviction) return evict(rotation, [...new Set(listOf(flags.strings("evict")))]);

  const step = flags.bool("finish") ? finish : start;
  await withClient(host, await endpointsOf(host), (client) => step(rotation, client));
}

async function withClient<T>(
  host: HostConfig,
  endpoints: readonly string[],
  use: (client: Client) => Promise<T>,
): Promise<T> {
  const client = await connectAsRoot(host.clusterSecretFile, endpoints);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}

function needsCluster(cause: unknown): never {
  throw new Error(
    `a rotation needs the running cluster (${messageOf(cause)}): check \`etclite ctl status\`, and run this again`,
  );
}

async function retiredIdsOf(client: Client, serializable = false): Promise<string[]> {
  const options = { timeoutMs: serializable ? localTimeoutMs : timeoutMs };
  const { retired } = await client.unary(admin.trustStatus, { serializable }, options);
  return retired.map(({ id }) => id);
}

async function memberStatesOf(client: Client): Promise<MemberState[]> {
  const { members } = await client.unary(admin.checkCluster, {}, { timeoutMs }).catch(needsCluster);
  return members;
}

/** Returns the ID of the file's previous secret, unless the cluster has retired it. */
function unretiredIdOf({ secrets }: SecretFile, retiredIds: readonly string[]): string | undefined {
  return secrets
    .slice(1)
    .map(secretIdOf)
    .find((id) => !retiredIds.includes(id));
}

/** The members retire an eviction's ID as its last step. */
function isEvicting({ evicted, secrets }: SecretFile, retiredIds: readonly string[]): boolean {
  return evicted.length > 0 && !retiredIds.includes(evictionIdOf(secrets[0]!));
}

function withCurrentSecret(file: SecretFile, states: readonly MemberState[]): MemberState[] {
  return states.filter(({ secret }) => secret?.id === currentIdOf(file));
}

/** Two rotations at once would give the hosts different secrets. */
function requireNoOtherRotation(file: SecretFile, states: readonly MemberState[]): void {
  const ahead = states.find(({ secret }) => secret?.previous_id === currentIdOf(file));
  if (ahead === undefined) return;

  throw new Error(
    `${printable(memberNameOf(ahead))} has a newer secret: run \`etclite rotate\` there to print its token, and \`etclite join\` here`,
  );
}

async function start({ call, host, file }: Rotation, client: Client): Promise<void> {
  const { err } = call.output;
  const retiredIds = await retiredIdsOf(client).catch(needsCluster);
  if (isEvicting(file, retiredIds)) {
    throw new Error(
      `the eviction of ${file.evicted.join(", ")} is not complete: wait a few seconds, and run this again`,
    );
  }

  const isUnfinished = unretiredIdOf(file, retiredIds) !== undefined;
  if (isUnfinished) {
    err(`The rotation to the secret ${currentIdOf(file)} is not finished. This is its token again.\n`);
  } else {
    requireNoOtherRotation(file, await memberStatesOf(client));
    const next = await startRotation(file);
    await replaceOwnedFile(host.clusterSecretFile, formatSecretFile(next));

    err(`${host.name} has the new secret ${currentIdOf(next)}. The old one works until you finish.\n`);
    if (next.chain.length === crossCertificatesMax) {
      err(
        `A client whose ca.crt is more than ${crossCertificatesMax} rotations old can no longer connect: restart it with new files.\n`,
      );
    }
  }

  await printToken(call);
  err(`Next, in any order:
- On each other host, run "etclite join" and enter this token.
- Replace each client's files with new ones from "etclite ctl cert issue USER --out DIR".
"etclite ctl status" lists what remains. Then run "etclite rotate --finish" on one host.
`);
}

async function finish(rotation: Rotation, client: Client): Promise<void> {
  const { call, host, file } = rotation;
  const retiredIds = await retiredIdsOf(client).catch(needsCluster);
  const previousId = unretiredIdOf(file, retiredIds);

  if (previousId === undefined) {
    requireNoOtherRotation(file, await memberStatesOf(client));
  } else {
    const states = await settledStates(rotation, client);
    requireReadyToFinish(rotation, states);

    // A member rejects the retirement of its own secret.
    const endpoints = withCurrentSecret(file, states).flatMap(({ member }) => member!.clientURLs);
    await withClient(host, endpoints, (current) =>
      current.unary(admin.retireSecrets, { ids: [previousId] }, { timeoutMs }),
    ).catch(needsCluster);
  }

  // The file may also still have a secret that an interrupted run, or one on another host, has retired.
  const hasPreviousSecret = file.secrets.length > 1;
  if (hasPreviousSecret) {
    const finished = await finishRotation(file);
    await replaceOwnedFile(host.clusterSecretFile, formatSecretFile(finished));
  }

  const result = previousId ? `Retired the secret ${previousId}.` : "No rotation is in progress.";
  call.output.err(`${result} The cluster accepts only the secret ${currentIdOf(file)}.\n`);
}

/**
 * A client presents its new certificate only in a new connection, so the members send GOAWAY to those with an
 * old one.
 */
async function settledStates({ host, file }: Rotation, client: Client): Promise<MemberState[]> {
  const renewed = new Set<bigint>();
  const renew = async ({ member }: MemberState) => {
    renewed.add(member!.ID);
    const request = (one: Client) => one.unary(admin.renewConnections, {}, { timeoutMs: localTimeoutMs });
    // After a failure, the member's clients are still listed.
    await withClient(host, member!.clientURLs, request).catch(() => {});
  };

  for (let round = 0; ; round++) {
    const states = await memberStatesOf(client);
    const { oldHosts, oldUsers } = rotationProgressOf(states, currentIdOf(file));
    const isSettled = oldHosts.length === 0 && oldUsers.length === 0;
    if (isSettled || round === settleRounds) return states;

    const withOldClients = states.filter(({ secret }) => secret?.old_users.length);
    const notRenewed = withOldClients.filter(({ member }) => !renewed.has(member!.ID));
    await Promise.all(notRenewed.map(renew));
    await delay(settleRoundMs);
  }
}

/**
 * @throws Error if retiring the old secret would lose the quorum, or without --force would cut off a host or
 * a client.
 */
function requireReadyToFinish({ call, file }: Rotation, states: readonly MemberState[]): void {
  const obstacles = obstaclesToFinish(file, states);
  if (obstacles.length === 0) return;
  const list = obstacles.map((line) => `- ${printable(line)}`).join("\n");

  const voters = states.filter(({ member }) => !member!.isLearner);
  const changed = withCurrentSecret(file, voters);
  if (changed.length < quorumOf(voters.length)) {
    throw new Error(
      `finishing would lose the quorum, because only ${changed.length} of ${voters.length} voters have the new secret:\n${list}`,
    );
  }

  if (!call.flags.bool("force")) {
    throw new Error(
      `finishing would cut off a host or a client:\n${list}\nTo cut them off until that is done, add --force.`,
    );
  }
  call.output.err(`These are cut off from now on:\n${list}\n`);
}

/** Describes each host and user that may still need the old secret, with the remedy. */
function obstaclesToFinish(file: SecretFile, states: readonly MemberState[]): string[] {
  const { oldHosts, silentHosts, oldUsers } = rotationProgressOf(states, currentIdOf(file));
  return [
    ...oldHosts.map((name) => `${name} has the old secret: run \`etclite join\` there with the new token`),
    ...silentHosts.map(
      (name) =>
        `${name} does not respond: start or repair it and run \`etclite join\` there, or run \`etclite leave ${shellWord(name)}\` if it is gone`,
    ),
    ...oldUsers.map(
      (user) =>
        `the user ${user} has an old certificate: replace each with its own files from \`etclite ctl cert issue ${shellWord(user)} --out DIR\`, and restart a client that does not reload them; or revoke it with \`etclite ctl cert revoke\``,
    ),
  ];
}

interface LocalView {
  readonly members: readonly { readonly name: string; readonly isLearner?: boolean }[];
  /** From the host's record, and from its member if that responds. */
  readonly retiredIds: readonly string[];
}

/** Queries only this host's member, because the evicted host can impersonate its peers. */
async function localViewOf(host: HostConfig): Promise<LocalView> {
  const recorded = await readHostTrust(host.clusterSecretFile);
  const recordedIds = recorded.retired().map(({ id }) => id);

  const query = async (client: Client) => {
    const state = await client.unary(admin.clusterState, { alone: true }, { timeoutMs: localTimeoutMs });
    return {
      members: state.members.map(({ member }) => member!),
      retiredIds: [...recordedIds, ...(await retiredIdsOf(client, true))],
    };
  };
  return withClient(host, localMemberOf(host).clientUrls, query).catch(async () => ({
    members: await knownMembers(host),
    retiredIds: recordedIds,
  }));
}

interface EvictionPlan {
  /** Whether the host's secret already evicts these names, so that only its token is printed again. */
  readonly isRepeated: boolean;
  /** Includes the names of an earlier eviction that is not complete. */
  readonly evicted: readonly string[];
  /** The members that stay, even if they lack the new secret when a majority has it. */
  readonly kept: readonly string[];
  /**
   * The other members, which the evicted host may have added. They stay only if they get the new secret in
   * time.
   */
  readonly unlisted: readonly string[];
  readonly keepsQuorum: boolean;
}

async function evict(rotation: Rotation, names: readonly string[]): Promise<void> {
  const { call, host, file } = rotation;
  requirePeerTls(host);

  const view = await localViewOf(host);
  checkEvictedNames(rotation, names, view);

  const plan = planEviction(rotation, names, view);
  const { evicted, kept, unlisted } = plan;
  if (plan.isRepeated) {
    call.output.err(
      `${host.name} already has a secret that evicts ${evicted.join(", ")}. If that secret was stolen too, add --force.\n`,
    );
  } else {
    if (!call.flags.bool("force")) requireNoObstacle(host, plan);

    const next = startEviction(file, evicted, kept);
    await replaceOwnedFile(host.clusterSecretFile, formatSecretFile(next));
    call.output.err(`${host.name} has a new secret, and accepts no earlier one.\n`);
  }

  await printToken(call, { without: [...evicted, ...unlisted] });
  call.output.err(stepsAfterEviction(host, plan));
}

/** A new secret cannot keep a host out of a plaintext peer port. */
function requirePeerTls(host: HostConfig): void {
  const plainUrl = listOf(settingOf(host, "listen-peer-urls")).find((url) => /^(http|unix):/.test(url));
  if (plainUrl === undefined) return;

  throw new Error(
    `${plainUrl} accepts peers without the secret: first complete "Move a cluster to TLS" in docs/operations/tls.md`,
  );
}

/** A member that has never started has no name. */
function namesOf(members: LocalView["members"]): string[] {
  return members.map(({ name }) => name).filter((name) => name !== "");
}

function checkEvictedNames(
  { call, host, file }: Rotation,
  names: readonly string[],
  { members }: LocalView,
): void {
  if (names.includes(host.name)) {
    throw new Error(`${host.name} is this host: run this on a host that stays in the cluster`);
  }

  const memberNames = namesOf(members);
  if (names.length === 0)
    throw new Error(`--evict needs a member's name, one of ${printable(memberNames.join(", "))}`);

  const isKnown = (name: string) => memberNames.includes(name) || file.evicted.includes(name);
  const unknown = names.filter((name) => !isKnown(name));
  if (unknown.length > 0 && !call.flags.bool("force")) {
    throw new Error(
      `there is no member ${unknown.join(", ")}: the members are ${printable(memberNames.join(", "))}. If it was removed or renamed, or only a token was stolen, add --force`,
    );
  }
}

function planEviction(
  { call, host, file }: Rotation,
  names: readonly string[],
  { members, retiredIds }: LocalView,
): EvictionPlan {
  const memberNames = namesOf(members);
  const pending = isEvicting(file, retiredIds) ? file.evicted : [];

  // A host that has joined under an evicted name since then has the current secret.
  const gone = file.evicted.filter((name) => !memberNames.includes(name));
  const areAllEvicted = names.every((name) => pending.includes(name) || gone.includes(name));

  // This host may not know that the eviction is complete, so --force must always replace the secret.
  const needsNewSecret = call.flags.bool("force") || retiredIds.includes(currentIdOf(file));
  const isRepeated = areAllEvicted && !needsNewSecret;
  const evicted = isRepeated ? file.evicted : [...new Set([...pending, ...names])];

  const voters = members.filter(({ isLearner }) => !isLearner);
  const stayingVoters = namesOf(voters).filter((name) => !evicted.includes(name));
  const keepsQuorum = stayingVoters.length >= quorumOf(voters.length);

  // The evicted host may have added members, but it cannot have edited this host's configuration file.
  const configured = parseMembers(settingOf(host, "initial-cluster"));
  const peers = memberNames.filter((name) => name !== host.name && !evicted.includes(name)).sort();
  const configuredPeers = peers.filter((name) => hasMember(configured, name));

  const kept = isRepeated ? file.kept : [host.name, ...configuredPeers];
  const unlisted = peers.filter((name) => !kept.includes(name));
  return { isRepeated, evicted, kept, unlisted, keepsQuorum };
}

/** --force overrides all obstacles, so one error must name them all. */
function requireNoObstacle(host: HostConfig, { evicted, keepsQuorum }: EvictionPlan): void {
  const obstacles = keepsQuorum ? [] : [quorumLossMessage(host, evicted)];

  const rootCredentials = stolenCredentials(host).filter(({ grantsRoot }) => grantsRoot);
  if (rootCredentials.length > 0) {
    const list = rootCredentials.map(({ remedy }) => `- ${remedy}\n`).join("");
    obstacles.push(
      `${evicted.join(", ")} would remain root, with credentials that a new secret does not replace:\n${list}Then run this again with --force`,
    );
  }
  if (obstacles.length > 0) throw new Error(obstacles.join(".\nAlso, "));
}

const forcedStart = 'restart this member once with "force-new-cluster: true" in its configuration file';

function quorumLossMessage({ settings }: HostConfig, evicted: readonly string[]): string {
  const names = evicted.join(", ");
  if (settings["witness"]) {
    return (
      `${names} has the witness's credentials, and could take over with its vote. Revoke them first (on a hub: \`etclite ctl cert revoke\`), ` +
      "and replace this host's witness-cert and witness-key files (on a hub: `etclite ctl cert issue USER --out DIR`). Then run this again with --force"
    );
  }
  return `the cluster has no quorum without ${names}. Run this again with --force, and then ${forcedStart}. Writes stop until then`;
}

function stepsAfterEviction(host: HostConfig, { kept, unlisted, keepsQuorum }: EvictionPlan): string {
  const { name, settings } = host;
  const steps: string[] = [];

  const others = [...kept.filter((other) => other !== name), ...unlisted];
  if (others.length > 0) {
    steps.push(
      `Now run "etclite join" with this token on ${others.join(", ")}. Until a majority has it, the evicted host keeps its access through those without it, and writes may pause.`,
    );
  }
  if (unlisted.length > 0) {
    steps.push(
      `Begin with those of ${unlisted.join(", ")} that are yours. The evicted host may have added them, so each is removed unless it has the token when a majority does. If that happens to one of yours, run "etclite join" there, wait until its member exits, and start it again.`,
    );
  }

  const needsForcedStart = !keepsQuorum && !settings["witness"];
  steps.push(
    needsForcedStart
      ? `There is no quorum: ${forcedStart}, and then remove that line.`
      : `The members complete the eviction by themselves: "etclite ctl status" then no longer lists the evicted host, unless that has not started since a restore: then use "etclite ctl member remove". If no leader is elected, see "Permanent quorum loss" in docs/operations/disaster-recovery.md.`,
    'Restart each client with new files from "etclite ctl cert issue USER --out DIR", including ca.crt.',
    'To replace the evicted host, run "etclite join --name NAME --start" with this token on a new one.',
    "Review the users, the roles and the data, and change all passwords and the secrets that are stored as values.",
    ...stolenCredentials(host).map(({ remedy }) => remedy),
  );

  const lines = steps.map((step, at) => `${at + 1}. ${step}\n`);
  return `What remains:\n${lines.join("")}`;
}
