/** The ways in which an operator ends a wait. */
import { listsOneMember } from "../config/bootstrap.ts";
import type { Config } from "../config/config.ts";
import type { Member } from "../state/membership/member.ts";
import { keepCommand, restoreCommand } from "./commands.ts";

/** Log fields, each of which describes one way out. */
export type WaysOut = Readonly<Record<string, string>>;

const moveTimeline = "stop that server, move the directory of the timeline out of the target, and restart";

export function waysOutOfEmpty(config: Config): WaysOut {
  const command = restoreCommand(config, ownCluster(config));
  const action =
    `a restart retries at once; to restore by hand, run \`${command}\` with any flag that the error names; ` +
    "to start empty, set recovery to off for one start";
  return { action };
}

/** For a restore that has not fitted. A restore by hand would need the same space. */
export const waysOutOfShortage: WaysOut = {
  action:
    "free disk space; the member then continues by itself. To start empty, set recovery to off for one start",
};

/**
 * For a sole or forced voter. It has closed its data directory, and continues by itself after either command.
 */
export function waysOutOfStale(config: Config): WaysOut {
  const listsPeers = config.initialCluster !== "" && !listsOneMember(config);
  const rejoin = "run neither command, but move this member's data directory aside, and let it join them";
  return {
    ...(listsPeers && { "if-the-other-members-serve": rejoin }),
    "if-a-test-server-wrote-that-timeline": moveTimeline,
    "to-keep-this-data": `run \`${keepCommand(config)}\``,
    "to-take-the-backup": `run \`${restoreCommand(config, ownCluster(config))} --replace\``,
  };
}

/**
 * `--initial-cluster` differs between the members of a cluster that has grown, so the restore takes the
 * current `members`.
 */
export function waysOutOfStaleCluster(config: Config, members: readonly Member[]): WaysOut {
  const started = members.filter(({ name }) => name !== "");
  const cluster = started.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join();
  const others =
    config.initialClusterState === "auto"
      ? "the others then rejoin it"
      : "then add the others again, with empty data directories";
  return {
    "if-a-member-is-down": "start it, or repair it as its log says, because it may have those writes",
    "if-a-test-server-wrote-that-timeline": moveTimeline,
    "to-keep-this-data": `stop the member with the highest Raft term and index, run \`${keepCommand(config)} --force-new-cluster\` for it, and start it; ${others}`,
    "to-take-the-backup": `stop all members, run on each the command in its own log, here \`${restoreCommand(config, cluster)} --replace\`, and start them`,
  };
}

/** One line, for an error message. */
export const describeWaysOut = (ways: WaysOut): string =>
  Object.entries(ways)
    .map(([name, text]) => (name === "action" ? text : `${name.replaceAll("-", " ")}, ${text}`))
    .join("; ");

/** A single member, as the automatic restore creates it, so that the peers can join. */
const ownCluster = ({ name, initialAdvertisePeerUrls }: Config): string =>
  initialAdvertisePeerUrls.map(({ href }) => `${name}=${href}`).join();
