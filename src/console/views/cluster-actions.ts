/** The buttons of the cluster view. Each opens a confirmation that states the consequences. */
import { memberAdd, memberPromote, memberRemove } from "../../client/methods/cluster.ts";
import type { Member } from "../../codec/gen/plain.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { call } from "../api.ts";
import { type ClusterState, cluster, type MemberState, readState, witnessSample } from "../cluster.ts";
import { action, type DialogOptions, h, notify, type Running, showCard, showDialog } from "../dom.ts";
import { admin } from "../extensions.ts";
import { commandBlock, download } from "../files.ts";
import {
  compact,
  defragment,
  memberName,
  readSnapshot,
  reclaimSpace,
  startedMembers,
} from "../maintenance.ts";
import { writeAndVerify } from "../outcome.ts";
import { startCommandOf } from "../start-command.ts";
import { confirmEffect } from "./confirm-effect.ts";
import { showRecoveryPoints } from "./recovery-points.ts";

const refresh = () => cluster.poll().catch(() => {});

interface Confirmation extends Omit<DialogOptions, "submit"> {
  /** Replaces `text` if that depends on the members. They are polled before each call. */
  readonly effect?: () => readonly string[];
  /** Performs the action and returns the text of the notification. */
  readonly run: (values: Readonly<Record<string, string>>, running: Running) => Promise<string>;
}

function confirm({ run, effect, ...options }: Confirmation): Promise<void> {
  const submit: DialogOptions["submit"] = async (values, running) =>
    notify(await run(values, running).finally(() => void refresh()));
  if (effect === undefined) return showDialog({ ...options, submit });

  return confirmEffect({ ...options, submit, effect: () => cluster.poll(false).then(effect) });
}

const changeCluster = (write: () => Promise<unknown>, isApplied: (state: ClusterState) => boolean) =>
  writeAndVerify(write, async () => {
    const state = await readState(true);
    // Without a leader, the member may not have heard of the change.
    if (state.leader === 0n) throw new Error("the member cannot reach a leader");
    return isApplied(state);
  });

/** The actions that concern the cluster as a whole. Results that stay on the page are shown in `results`. */
export function clusterActions(results: HTMLElement): HTMLElement {
  const button = (text: string, run: () => Promise<void>) => h("button", { onclick: action(run) }, text);
  return h(
    "div",
    { class: "row wrap", role: "group", "aria-label": "Maintenance" },
    button("Take snapshot", takeSnapshot),
    button("Compact", compactHistory),
    button("Defragment all", () => defragmentMembers(startedMembers(cluster.state))),
    button("Add member", async () => (cluster.sharedLog ? explainJoining(results) : addMember(results))),
    button("Recovery points", () => showRecoveryPoints(results)),
  );
}

/** A member that does not respond can only be removed. */
export function memberActions(
  { member, status }: MemberState,
  { leader, members }: ClusterState,
): HTMLElement {
  const button = (text: string, run: (member: Member) => Promise<void>, kind = "") =>
    h(
      "button",
      {
        class: `small ${kind}`,
        "aria-label": `${text}: ${memberName(member)}`,
        "data-for": member.ID,
        onclick: action(() => run(member)),
      },
      text,
    );

  const isUp = status !== undefined && Boolean(member.name);
  const isFollower = !member.isLearner && leader !== 0n && member.ID !== leader;
  return h(
    "footer",
    { class: "row wrap" },
    isUp && member.isLearner && button("Promote", promote),
    isUp && isFollower && button("Make leader", moveLeader),
    isUp && button("Defragment", (one) => defragmentMembers([one])),
    members.length > 1 && button("Remove", remove, "danger"),
  );
}

function takeSnapshot(): Promise<void> {
  const { ownName } = cluster;
  return confirm({
    title: "Take a snapshot?",
    text: [
      `Your browser downloads a copy of the database of ${ownName}, which keeps serving requests. Restore it with etclite utl snapshot restore.`,
      "The file is not encrypted. It contains every key and value, and the users' password hashes.",
    ],
    button: "Download",
    async run(_values, running) {
      const snapshot = await readSnapshot(running);
      const name = `snapshot-${ownName}-${new Date().toISOString().replaceAll(/[-:]|\.\d+/g, "")}.db`;
      download(name, [snapshot]);
      return `Downloaded ${name} (${humanBytes(snapshot.size)}).`;
    },
  });
}

async function compactHistory(): Promise<void> {
  await cluster.poll(true);
  const current = String(cluster.state?.header?.revision ?? 1);
  return confirm({
    title: "Compact the history?",
    text: [
      "All members permanently discard the versions that were overwritten or deleted before this revision. Current values are kept.",
      "Reads of earlier revisions will fail, and watchers that are further behind are canceled. The database file shrinks only when you defragment it.",
    ],
    fields: [
      {
        name: "revision",
        label: "Revision",
        value: current,
        required: true,
        hint: `The current revision is ${current}.`,
      },
    ],
    button: "Compact",
    danger: true,
    async run({ revision = "" }, { report }) {
      if (!/^[1-9]\d{0,17}$/.test(revision)) throw new Error(`expected a revision from 1 to ${current}`);
      report("Compacting…");
      await compact(BigInt(revision));
      return `Compacted at revision ${revision}.`;
    },
  });
}

function defragmentMembers(members: readonly Member[]): Promise<void> {
  const freeBytes = (cluster.state?.members ?? [])
    .filter(({ member }) => members.some(({ ID }) => ID === member.ID))
    .reduce((sum, { status }) => sum + Number(status?.dbSize ?? 0) - Number(status?.dbSizeInUse ?? 0), 0);
  const names = members.map(memberName).join(", ");
  const subject = members.length === 1 ? `${names} returns` : `One at a time, ${names} return`;
  return confirm({
    title: members.length === 1 ? `Defragment ${names}?` : "Defragment all members?",
    text: `${subject} free database pages to the file system, about ${humanBytes(freeBytes)}. No data is lost, and requests are served meanwhile.`,
    button: "Defragment",
    run: (_values, running) => defragment(members, running).then(() => `Defragmented ${names}.`),
  });
}

export function remedyNoSpace(): Promise<void> {
  const names = startedMembers(cluster.state).map(memberName).join(", ");
  const steps = [
    "Compact at the current revision. All earlier versions of all keys are discarded permanently; current values are kept.",
    `Defragment ${names}, to shrink the database files.`,
    "Disarm the alarm if every database is below its quota. The cluster then accepts writes again.",
  ];
  return confirm({
    title: "Reclaim space?",
    body: h(
      "ol",
      {},
      steps.map((step) => h("li", {}, step)),
    ),
    button: "Reclaim space",
    danger: true,
    run: (_values, running) =>
      reclaimSpace(running).then(() => "Space was reclaimed and the alarm is disarmed."),
  });
}

function moveLeader(member: Member): Promise<void> {
  const name = memberName(member);
  return confirm({
    title: `Make ${name} the leader?`,
    text: `The current leader transfers leadership once ${name} has caught up with its log. Writes pause during the transfer, usually for less than a second.`,
    button: "Make leader",
    run: () =>
      changeCluster(
        () => call(admin.transferLeadership, { targetID: member.ID }),
        ({ leader }) => leader === member.ID,
      ).then(() => `${name} is the leader.`),
  });
}

const voters = (): MemberState[] => (cluster.state?.members ?? []).filter(({ member }) => !member.isLearner);

const silentAmong = (members: readonly MemberState[]): string[] =>
  members.filter(({ status }) => status === undefined).map(({ member }) => memberName(member));

/** Explains why `remaining`, with `unstarted` more voters, would have no quorum. Undefined otherwise. */
function quorumLoss(remaining: readonly MemberState[], unstarted = 0): string | undefined {
  const silent = silentAmong(remaining);
  const [count, responding] = [remaining.length + unstarted, remaining.length - silent.length];
  const quorum = Math.floor(count / 2) + 1;
  if (responding >= quorum) return undefined;

  const cause = silent.length > 0 ? ` There is no response from ${silent.join(" and ")}.` : "";
  return `The quorum would be lost: it needs ${quorum} of ${count} voters, and ${responding} would be running.${cause}`;
}

/** Describes the cluster with the `remaining` voters, and `added` more. */
function quorumAfter(added: number, remaining = voters()): string {
  if (added > 0 && remaining.some((member) => witnessSample(member, "can_take_over")?.value === 1))
    return "The request fails until the witness is removed, because a pair with a witness cannot have a third voter.";

  const count = remaining.length + added;
  const quorum = Math.floor(count / 2) + 1;
  const silent = silentAmong(remaining);
  const tolerated = failuresText(Math.max(0, count - quorum - silent.length));
  const state = silent.length > 0 ? ` while ${silent.join(" and ")} cannot be reached` : "";
  return `The cluster will have ${count} ${count === 1 ? "voter" : "voters"}, need ${quorum} for a quorum, and tolerate ${tolerated}${state}.`;
}

function failuresText(count: number): string {
  if (count === 0) return "no failure";
  return count === 1 ? "1 failure" : `${count} failures`;
}

function explainJoining(results: HTMLElement): void {
  const text =
    "Members of a shared log join by themselves. Start another one with the same --shared-log, " +
    "and with its own --name, --initial-advertise-peer-urls and data directory.";
  showCard(results, "Add a member", [h("p", {}, text)]);
}

function addMember(results: HTMLElement): Promise<void> {
  return confirm({
    title: "Add a member?",
    text: "This registers the member with the cluster. You then start it with the flags that are shown next.",
    fields: [
      { name: "name", label: "Name", required: true },
      {
        name: "urls",
        label: "Peer URLs",
        required: true,
        hint: "Comma-separated, each with its scheme, host and port.",
      },
      {
        name: "role",
        label: "Role",
        choices: ["learner", "voter"],
        hint: `A learner does not vote until you promote it. A voter counts at once, even before it has started. With another voter: ${quorumAfter(1).replace("The", "the")}`,
      },
    ],
    button: "Add",
    async run({ name = "", urls = "", role }) {
      if (!/^[\w.-]+$/.test(name))
        throw new Error("expected a name of letters, digits, dots, hyphens and underscores");
      if (startedMembers(cluster.state).some((member) => member.name === name)) {
        throw new Error(`expected a new name, but a member is already called ${name}`);
      }
      const peerURLs = urls.split(",").map((url) => url.trim());
      const invalid = peerURLs.find((url) => !/^(https?|unixs?):\/\/[\w.:[\]-]+:\d+$/.test(url));
      if (invalid !== undefined)
        throw new Error(`expected a peer URL with a scheme, host and port, but got "${invalid}"`);

      const isLearner = role === "learner";
      const loss = isLearner ? undefined : quorumLoss(voters(), 1);
      if (loss !== undefined) throw new Error(`${loss} Add a learner, and promote it once it has started.`);

      const isAdded = (member: Member) => member.name === "" && member.peerURLs.includes(peerURLs[0]!);
      let members: readonly Member[] = [];
      await changeCluster(
        async () => {
          ({ members } = await call(memberAdd, { peerURLs, isLearner }));
        },
        (state) => {
          members = state.members.map(({ member }) => member);
          return members.some(isAdded);
        },
      );
      showStartCommand(results, { ...members.find(isAdded)!, name }, members);
      return `Added ${name} as a ${role}.`;
    },
  });
}

function showStartCommand(results: HTMLElement, added: Member, members: readonly Member[]): void {
  const named = members.map((member) =>
    member.ID === added.ID ? added : { ...member, name: memberName(member) },
  );
  const command = startCommandOf(added, named);
  const text = "Use an empty data directory, and add the member's listen URLs, client URLs and TLS flags.";
  showCard(results, `Start ${added.name}`, [h("p", {}, text), commandBlock(command)]);

  // The command is of no use once the member has started, or has been removed.
  const card = results.firstElementChild!;
  let wasListed = false;
  const unlisten = cluster.listen(() => {
    const listed = cluster.peers.find(({ ID }) => ID === added.ID);
    if (listed ? listed.name !== "" : wasListed) card.remove();
    wasListed ||= listed !== undefined;
    if (!card.isConnected) unlisten();
  });
}

function promote(member: Member): Promise<void> {
  const name = memberName(member);
  return confirm({
    title: `Promote ${name}?`,
    effect: () => [
      `${name} becomes a voter, provided that it has caught up with the leader. ${quorumAfter(1)}`,
    ],
    button: "Promote",
    run: () =>
      changeCluster(
        () => call(memberPromote, { ID: member.ID }),
        ({ members }) => members.some((now) => now.member.ID === member.ID && !now.member.isLearner),
      ).then(() => `${name} is a voter.`),
  });
}

const votersWithout = ({ ID }: Member): MemberState[] => voters().filter(({ member }) => member.ID !== ID);

/** The member may have been promoted since its button was drawn. */
const isVoter = ({ ID }: Member): boolean => voters().some(({ member }) => member.ID === ID);

const lossByRemoving = (member: Member): string | undefined =>
  isVoter(member) && !cluster.sharedLog ? quorumLoss(votersWithout(member)) : undefined;

function effectOfRemoving(member: Member): string[] {
  const name = memberName(member);
  const { leader, header } = cluster.state!;
  return [
    ...(cluster.sharedLog
      ? [`${name} leaves the cluster and shuts down. It joins again if it is restarted.`]
      : [
          `${name} leaves the cluster and shuts down. It cannot rejoin with its current data directory.`,
          isVoter(member)
            ? (lossByRemoving(member) ?? quorumAfter(0, votersWithout(member)))
            : "It is a learner, so the quorum does not change.",
        ]),
    ...(member.ID === leader ? ["It is the leader, so writes pause until another member is elected."] : []),
    ...(member.ID === header?.member_id
      ? ["It serves this console. Afterwards, open the console of another member."]
      : []),
  ];
}

function remove(member: Member): Promise<void> {
  const name = memberName(member);
  return confirm({
    title: `Remove ${name}?`,
    effect: () => effectOfRemoving(member),
    button: "Remove",
    danger: true,
    isReady: () => lossByRemoving(member) === undefined,
    run: () =>
      changeCluster(
        () => call(memberRemove, { ID: member.ID }),
        ({ members }) => members.every((now) => now.member.ID !== member.ID),
      ).then(() => `Removed ${name}.`),
  });
}
