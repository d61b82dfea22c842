/**
 * The hosts and users whose secret or certificates need an operator, for `ctl status` and `rotate --finish`.
 */
import type { MemberState } from "../../codec/gen/plain.ts";

export const memberNameOf = ({ member }: MemberState): string => member!.name || member!.ID.toString(16);

/**
 * Returns the names of the members and users that lack the secret with the ID `currentId`, or may lack it.
 */
export function rotationProgressOf(states: readonly MemberState[], currentId: string) {
  const changed = states.filter(({ secret }) => secret?.id === currentId);
  const others = states.filter((state) => !changed.includes(state));
  return {
    oldHosts: others.filter(({ secret }) => secret).map(memberNameOf),
    silentHosts: others.filter(({ secret }) => !secret).map(memberNameOf),
    oldUsers: [...new Set(changed.flatMap(({ secret }) => secret!.old_users))].sort(),
  };
}

/** Returns no notice unless a member trusts a previous secret. */
export function rotationNotices(states: readonly MemberState[]): string[] {
  const currentId = states.find(({ secret }) => secret?.previous_id)?.secret?.id;
  if (currentId === undefined) return [];

  const { oldHosts, silentHosts, oldUsers } = rotationProgressOf(states, currentId);
  const groups = [
    {
      names: oldHosts,
      title: "Hosts with the old secret",
      remedy: "run `etclite join` there with the new token",
    },
    { names: silentHosts, title: "Hosts that may have it", remedy: "start them" },
    {
      names: oldUsers,
      title: "Users with an old certificate",
      remedy: "replace each with its own files from `etclite ctl cert issue USER --out DIR`, or revoke it",
    },
  ];
  const remaining = groups
    .filter(({ names }) => names.length > 0)
    .map(({ names, title, remedy }) => `${title}: ${names.toSorted().join(", ")} (${remedy}).`);

  const sentences = [
    `The rotation to the secret ${currentId} is not finished.`,
    ...remaining,
    "`etclite rotate --finish` makes clients reconnect with their new files, and retires the old secret.",
  ];
  return [sentences.join(" ")];
}

/** Names the users whose certificates expire soon, or have come back with a restore. */
export function certificateNotices(states: readonly MemberState[]): string[] {
  const usersIn = (list: "expiring_users" | "restored_users") =>
    [...new Set(states.flatMap(({ secret }) => secret?.[list] ?? []))].sort().join(", ");
  const expiring = usersIn("expiring_users");
  const restored = usersIn("restored_users");

  const notices: string[] = [];
  if (expiring !== "")
    notices.push(`Users whose certificate expires within 30 days, or has expired: ${expiring}.`);
  if (restored !== "") {
    notices.push(
      `A restore has brought back certificates of ${restored}, and no host or backup has a record of them. They work even if they were ` +
        "revoked later, or their cluster secret was retired. Review `etclite ctl cert list`, and end this notice with `cert revoke` or " +
        "`cert add` for each, or with `etclite rotate`.",
    );
  }
  return notices;
}
