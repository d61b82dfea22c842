/** `etclite join` and `etclite utl join-token`. */

import { isatty } from "node:tty";
import { isLoopback } from "../../lib/loopback.ts";
import { existsBlocking } from "../../runtime/files/exists.ts";
import {
  applyEdits,
  formatMembers,
  mergeMembers,
  parseMembers,
  readMembersRecord,
} from "../../server/known-members.ts";
import {
  type ClusterSetup,
  currentSetup,
  hasReplacedSettings,
  recordToken,
} from "../etcdctl/cluster-setup.ts";
import type { HostConfig } from "../etcdctl/host-config.ts";
import { settingOf } from "../etcdctl/host-config.ts";
import type { CommandCall } from "../flags/command.ts";
import { printResult } from "../flags/print-result.ts";
import {
  checkDistinct,
  describeMembers,
  formatPlacements,
  isIpAddress,
  isLocalHost,
  isSamePlacement,
  localMembers,
  type Placement,
  parsePlacement,
  peersOf,
  placementAt,
  placementsIn,
  placementsOf,
  routedHost,
} from "./addresses.ts";
import { configFileOf, configureHost } from "./configure-host.ts";
import { printToken, uncarriedFiles } from "./current-token.ts";
import { readTokenText } from "./input.ts";
import { decodeJoinToken } from "./join-token.ts";
import { describeKnownPeers, findMovedPeers, withMoves } from "./moved-peers.ts";
import { checkStartFlag, startMember } from "./start-member.ts";
import { placementOf, readConfiguredHost, updateHost } from "./update-host.ts";

export async function join(call: CommandCall): Promise<void> {
  checkStartFlag(call);
  if (call.args.length > 0 && !isMove(call))
    throw new Error(
      "the addresses of peers apply only to a configured host that moves: set --address, or omit them",
    );

  const given = await readOptionalToken(call);
  const host = await readConfiguredHost(given, call);

  if (host === undefined) {
    await joinNewHost(given!, call);
    await recordToken(configFileOf(call), given!);
    return startMember(call);
  }

  const setup = given && (await withoutOutdatedSettings(host, given, call));
  const needsRestart = await joinConfiguredHost(host, setup, call);

  const isFullyApplied = given !== undefined && setup === given;
  if (isFullyApplied) await recordToken(host.file, given);
  await startMember(call, { needsRestart });
}

/** Returns `given`, or only its secret and its members if a later token has replaced its settings. */
async function withoutOutdatedSettings(
  host: HostConfig,
  given: ClusterSetup,
  { flags, output }: CommandCall,
): Promise<ClusterSetup> {
  const isOutdated = await hasReplacedSettings(host.file, given);
  if (!isOutdated || flags.bool("force")) return given;

  output.err(
    "The token's settings are not applied, because this host has printed or received later ones. To return to them, add --force.\n",
  );
  return {
    settings: { ...host.settings, "initial-cluster": given.settings["initial-cluster"] },
    files: { "cluster-secret-file": given.files["cluster-secret-file"]! },
  };
}

export function joinToken(call: CommandCall): Promise<void> {
  return printToken(call, { print: (token) => printResult(call, { token }, [token]) });
}

const isMove = (call: CommandCall): boolean =>
  call.flags.string("address") !== "" && existsBlocking(configFileOf(call));

/** Undefined only if a configured host changes its address. */
async function readOptionalToken(call: CommandCall): Promise<ClusterSetup | undefined> {
  if (isMove(call) && isatty(0)) return undefined;

  const text = await readTokenText();
  return isMove(call) && text.trim() === "" ? undefined : decodeJoinToken(text);
}

async function joinNewHost(setup: ClusterSetup, call: CommandCall): Promise<void> {
  const { flags, output } = call;
  const members = placementsOf(setup);
  const isLocalOnly = members.length === 1 && isLoopback(members[0]!.host);
  // Every host has this address, so each would take itself for the only member.
  if (isLocalOnly && flags.string("address") === "") throw localOnlyError();

  const name = flags.string("name") || (await nameByAddress(members, flags.string("address")));
  const listed = members.find((member) => member.name === name);
  const isThirdVoter = listed === undefined && members.length >= 2;
  if (isThirdVoter && setup.settings["witness"]) {
    throw new Error(
      "a pair with a witness admits no third member: to replace a dead host, use its name. To add one, run " +
        "`etclite ctl witness remove`, delete the witness settings on both hosts, and use a new token",
    );
  }

  const local = await choosePlacement(name, listed, members, flags.string("address"));
  checkDistinct([...peersOf(local, members), local]);
  if (isLocalOnly && !isLoopback(local.host)) throw localOnlyError();

  // The cluster may have grown since the token was printed, and no listed peer would keep this host from
  // starting another.
  const isOnlyMember = members.length === 1 && isSamePlacement(members[0]!, local);
  if (isOnlyMember) throw onlyMemberError(local);

  await configureHost(setup, local, call);

  if (listed === undefined) output.err(`${name} is new, and joins the running cluster when it starts.\n`);
  else if (!isSamePlacement(listed, local))
    output.err(
      `It replaces ${name} at ${listed.host} once that is down. If that address leads to this host, repeat this with --address ${listed.host}.\n`,
    );

  const needed = uncarriedFiles(setup.settings);
  if (needed.length > 0) output.err(`The member also needs: ${needed.join("; ")}.\n`);
}

/** Resolves with whether a running member needs a restart. */
async function joinConfiguredHost(
  host: HostConfig,
  given: ClusterSetup | undefined,
  call: CommandCall,
): Promise<boolean> {
  const { flags, output } = call;
  const [name, address] = [flags.string("name"), flags.string("address")];
  const setup = given ?? (await currentSetup(host));
  const members = await listedMembers(host, given);
  const old = placementOf(host);

  // An address that is not local may be translated, so a token alone never moves a member.
  const mayMove = name !== "" || address !== "";
  const local = mayMove ? await choosePlacement(name || host.name, old, members, address) : old;

  const movedPeers = mayMove ? await findMovedPeers(members, old, local, call.args) : [];
  const movedMembers = withMoves(members, [local, ...movedPeers]);

  // Without a token, the host keeps the right to bootstrap that its own list gives it.
  const keepsToken = given !== undefined && movedPeers.length === 0;
  const moved = keepsToken ? given : withMembers(setup, movedMembers);
  const hasMoves = !isSamePlacement(old, local) || movedPeers.length > 0;
  const needsRestart = await updateHost(host, moved, local, call, { isMove: hasMoves });

  if (!isSamePlacement(old, local)) {
    output.err(
      `${local.name} moves to ${local.host}. Update its clients, and store the new output of "etclite utl join-token".\n`,
    );
    output.err(describeKnownPeers(local, movedMembers));
    return needsRestart;
  }

  const mayHaveMoved = address === "" && !(await isLocalHost(local.host));
  if (mayHaveMoved) {
    output.err(
      `${local.host} is not an address of this host. If the host has moved, run: etclite join --address HOST\n`,
    );
  }
  return needsRestart;
}

/**
 * Returns the members that this host knows, including its operator's edits of `initial-cluster`, and those of
 * the token. The token may be older than a member.
 */
async function listedMembers(host: HostConfig, given: ClusterSetup | undefined): Promise<Placement[]> {
  const record = await readMembersRecord(host);
  const known = applyEdits(record, settingOf(host, "initial-cluster"));
  const offered = parseMembers(String(given?.settings["initial-cluster"] ?? ""));
  return placementsIn(formatMembers(mergeMembers(known, offered)));
}

function withMembers(setup: ClusterSetup, members: readonly Placement[]): ClusterSetup {
  return { ...setup, settings: { ...setup.settings, "initial-cluster": formatPlacements(members) } };
}

/**
 * Returns the name of the one member that is listed at `address`, or at an address of this host if that is
 * empty.
 */
async function nameByAddress(members: readonly Placement[], address: string): Promise<string> {
  const isAtAddress = (member: Placement) =>
    isSamePlacement(member, parsePlacement(`${member.name}=${address}`));
  const found = address === "" ? await localMembers(members) : members.filter(isAtAddress);
  if (found.length === 1) return found[0]!.name;

  throw new Error(
    `${found.length === 0 ? "no" : "more than one"} member has an address of this host: set --name to a new name to add it, ` +
      `or to the member that it is or replaces: ${describeMembers(members)}`,
  );
}

/** `known` is the member's address so far, and `address` is the flag. */
async function choosePlacement(
  name: string,
  known: Placement | undefined,
  members: readonly Placement[],
  address: string,
): Promise<Placement> {
  const peers = peersOf({ name }, members);
  const routeTargets = peers.length > 0 ? peers : members;
  const host = address || (await defaultHost(known, routeTargets));

  return placementAt(name, host, known);
}

async function defaultHost(known: Placement | undefined, members: readonly Placement[]): Promise<string> {
  if (known !== undefined) {
    // A DNS name can follow its host.
    const isUsable = !isIpAddress(known.host) || (await isLocalHost(known.host));
    if (isUsable) return known.host;
  }

  const routed = await routedHost(members);
  if (routed !== undefined) return routed;
  throw new Error(
    `found no route from this host to ${describeMembers(members)}: connect it, or set --address`,
  );
}

const onlyMemberError = ({ name }: Placement) =>
  new Error(
    `${name} is the token's only member, so there is none to join. If the cluster has other hosts, use the output of ` +
      "`etclite utl join-token` from one of them. If it is lost, rebuild it with `etclite init --from-token`",
  );

const localOnlyError = () =>
  new Error(
    "the token's cluster serves only localhost. To add this host, run `etclite join --address HOST` on the first host, restart its " +
      "member, and use the new output of `etclite utl join-token`. If that host is lost, run `etclite init --from-token`",
  );
