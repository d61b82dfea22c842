import type { AlarmMember as Alarm } from "../../codec/gen/plain.ts";
import { AlarmType } from "../../codec/gen/services.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import {
  type ClusterState,
  cluster,
  hasProblem,
  isDiskFull,
  isHealthy,
  type MemberState,
  sharedLogOf,
  witnessSample,
} from "../cluster.ts";
import { action, h, notify, patch, replace, showDialog } from "../dom.ts";
import { serverText } from "../error-text.ts";
import { type Fact, factList } from "../facts.ts";
import { healthFacts } from "../health-summary.ts";
import { disarm } from "../maintenance.ts";
import { consoleUrl } from "../member-link.ts";
import { humanSeconds } from "../times.ts";
import type { ViewFactory } from "../view.ts";
import { clusterActions, memberActions, remedyNoSpace } from "./cluster-actions.ts";

export const clusterView: ViewFactory = ({ permissions }) => {
  const mayMaintain = permissions === undefined;
  const summary = h("section", { class: "card summary", "aria-label": "Summary" });
  const alarms = h("div", {});
  const list = h("div", { class: "cards" });
  const results = h("div", {});
  const draw = () => {
    const { state } = cluster;
    if (!state) {
      replace(
        summary,
        h("p", { class: "dim" }, cluster.unresponsiveSince === undefined ? "Loading…" : "No response yet."),
      );
      return;
    }
    const members = state.members.toSorted(
      (a, b) => severityOf(b) - severityOf(a) || nameOf(a).localeCompare(nameOf(b), "en", { numeric: true }),
    );
    if (cluster.unresponsiveSince !== undefined) {
      patch(summary, silenceSummary());
      patch(alarms);
      patch(list, members.map(unknownCardOf));
      return;
    }

    const facts = factList([...clusterFacts({ ...state, members }), ...healthFacts(members)]);
    patch(summary, headline({ ...state, members }), facts);
    patch(alarms, alarmNotices(state.alarms, members, mayMaintain));
    patch(
      list,
      members.map((member) => cardOf(member, state, mayMaintain)),
    );
  };
  const poll = () => cluster.poll().catch(() => {});
  cluster.pollsPeers = true;
  const unlisten = cluster.listen(draw);
  draw();
  void poll();
  const actions = mayMaintain
    ? clusterActions(results)
    : h("p", { class: "dim" }, "Maintenance requires the role root.");
  return {
    element: h("div", { class: "page" }, summary, alarms, list, actions, results),
    show() {},
    leave() {
      cluster.pollsPeers = false;
      unlisten();
    },
  };
};

const nameOf = ({ member }: MemberState): string => member.name;

/** Failed members are first, so that a phone shows them without scrolling past the others. */
const severityOf = ({ problems: [worst] }: MemberState): number =>
  worst ? 1 + Number(worst.is_critical) : 0;

/** All that the page knows about the cluster has come from the member that has stopped responding. */
const silenceSummary = (): HTMLElement[] => [
  h("h1", { class: "headline degraded" }, `No response from ${cluster.ownName}`),
  h("p", {}, "The state of the cluster is unknown."),
];

function unknownCardOf({ member }: MemberState): HTMLElement {
  const isOwn = member.ID === cluster.own?.member.ID;
  const href = consoleUrl(member, "cluster");
  const tag = isOwn
    ? h("span", { class: "tag delete" }, "no response")
    : h("span", { class: "tag" }, "unknown");
  return h(
    "article",
    { class: isOwn ? "card unhealthy" : "card" },
    h("header", { class: "row" }, h("h2", {}, member.name || "(not started)"), tag),
    isOwn && h("p", { class: "dim" }, "This member serves the console."),
    !isOwn && href && h("p", {}, h("a", { href }, `Open the console of ${member.name}`)),
  );
}

function headline({ members, leader, alarms, risk }: ClusterState): HTMLElement[] {
  const known = members.map(isHealthy);
  const all = members.length;
  const head = (kind: string, text: string) => h("h1", { class: `headline ${kind}` }, text);
  if (known.includes(undefined)) return [head("pending", `Querying ${all} members…`)];
  if (leader === 0n) return withoutLeader(members);
  const healthy = known.filter((health) => health === true).length;
  const text = `${healthy} of ${all} members healthy`;
  if (alarms.length > 0) return [head("bad", text)];
  if (healthy < all || risk !== "") return [head("degraded", text), h("p", {}, risk)];
  return [head("good", all === 1 ? "1 member, healthy" : text)];
}

const votersOf = (members: readonly MemberState[]) => members.filter(({ member }) => !member.isLearner);
const quorumOf = (voters: readonly MemberState[]): number => Math.floor(voters.length / 2) + 1;

function witnessFacts(members: readonly MemberState[]): Fact[] {
  const [sample] = members.flatMap((member) => witnessSample(member, "reachable") ?? []);
  if (sample === undefined) return [];
  const cutOff = members
    .filter((member) => witnessSample(member, "reachable")?.value === 0)
    .map(nameOf)
    .join(" and ");
  return [
    {
      name: "Witness",
      text: cutOff ? `unreachable from ${cutOff}` : "reachable",
      more: sample.labels["store"] ?? "",
      isBad: cutOff !== "",
    },
  ];
}

/** Without a leader no member is healthy, so report how many are reachable instead. */
function withoutLeader(members: readonly MemberState[]): HTMLElement[] {
  const voters = votersOf(members);
  const needed = quorumOf(voters);
  const missing = voters
    .filter(({ status }) => status === undefined)
    .map(({ member }) => member.name || "(unnamed)");
  const responding = voters.length - missing.length;
  const text = `${responding} of ${voters.length} members responding`;
  const headline = h("h1", { class: "headline bad" }, text);

  if (cluster.sharedLog) return [headline, h("p", {}, sharedLogAdvice(members))];
  if (responding >= needed)
    return [headline, h("p", {}, "That is a quorum, so a leader should be elected soon.")];

  const hasWitness = witnessFacts(members).length > 0;
  const alternative = hasWitness ? ", or the witness's vote for a member that has every write" : "";
  const advice = `A quorum requires ${needed}${alternative}. ${cluster.ownName} cannot reach ${missing.join(" and ")}.`;
  return [headline, h("p", {}, advice)];
}

function sharedLogAdvice(members: readonly MemberState[]): string {
  if (cluster.sharedLog?.isAvailable)
    return `${cluster.ownName} reaches the shared log. If it stays without a leader, check the network between the members.`;
  return members.some((member) => sharedLogOf(member)?.isAvailable)
    ? `${cluster.ownName} cannot use the shared log, but another member can.`
    : "No responding member reaches the shared log. The cluster resumes when the database is available again.";
}

/** Returns the product and its version, or undefined if the member has not reported one. */
function versionOf({ status, etclite_version }: MemberState): string | undefined {
  if (etclite_version) return `etclite ${etclite_version}`;
  return status && `etcd ${status.version}`;
}

function clusterFacts({ members, leader, alarms }: ClusterState): Fact[] {
  const statuses = members.flatMap(({ status }) => (status ? [status] : []));
  const leading = members.find(({ member }) => member.ID === leader);
  const seconds = (Date.now() - cluster.leaderSince) / 1_000;
  const versions = [...new Set(members.flatMap((member) => versionOf(member) ?? []))].sort();
  // An etcd member reports only its version.
  const fullest = statuses
    .filter(({ header }) => header !== undefined)
    .map(({ dbSize, dbSizeQuota }) => [Number(dbSize), Number(dbSizeQuota)] as const)
    .sort(([size, quota], [otherSize, otherQuota]) => otherSize / otherQuota - size / quota)[0];
  return [
    leading
      ? { name: "Leader", text: leading.member.name || "not started", more: `for ${humanSeconds(seconds)}` }
      : {
          name: "Leader",
          text: `none known to ${cluster.ownName}`,
          more: `for ${humanSeconds(seconds)}`,
          isBad: true,
        },
    ...sharedLogFacts(),
    ...witnessFacts(members),
    { name: versions.length > 1 ? "Versions" : "Version", text: versions.join(", ") || "–" },
    ...(fullest
      ? [{ ...quotaFact(...fullest), isBad: hasProblem(members, "quota-near", "quota-exceeded") }]
      : []),
    {
      name: "Alarms",
      text: [...new Set(alarms.map(alarmName))].join(", ") || "none",
      isBad: alarms.length > 0,
    },
  ];
}

function sharedLogFacts(): Fact[] {
  if (cluster.sharedLog === undefined) return [];
  const { store, isAvailable } = cluster.sharedLog;
  return [
    { name: "Shared log", text: isAvailable ? "available" : "unavailable", more: store, isBad: !isAvailable },
  ];
}

function quotaFact(size: number, quota: number): Fact {
  if (quota <= 0) return { name: "Data", text: humanBytes(size) };
  const part = size / quota;
  const percent = part < 0.01 ? "under 1 %" : `${Math.round(100 * part)} %`;
  return {
    name: "Data",
    text: humanBytes(size),
    more: `${percent} of the ${humanBytes(quota)} quota`,
  };
}

const alarmName = ({ alarm }: Alarm): string => Object.keys(AlarmType)[alarm] ?? String(alarm);

const advice: Readonly<Record<string, string>> = {
  NOSPACE:
    "The quota has been reached: only reads and deletes are accepted. To recover, compact the history, defragment every member and disarm the alarm.",
  CORRUPT: "Its data differs from that of the other members.",
};

/**
 * Every member that reaches the quota raises its own NOSPACE alarm. They have one remedy, so they share a
 * notice.
 */
function alarmNotices(
  alarms: readonly Alarm[],
  members: readonly MemberState[],
  mayMaintain: boolean,
): HTMLElement[] {
  const stateOf = ({ memberID }: Alarm) => members.find(({ member }) => member.ID === memberID);
  const groups = Map.groupBy(alarms, (alarm) => {
    const state = stateOf(alarm);
    if (alarm.alarm !== AlarmType.NOSPACE) return alarm;
    return state && isDiskFull(state) ? "disk" : "quota";
  });
  return [...groups].map(([cause, group]) => {
    const names = group
      .map((alarm) => stateOf(alarm)?.member.name || String(alarm.memberID))
      .sort()
      .join(", ");
    if (cause !== "disk") return alarmNotice(group, names, mayMaintain);
    const text = "It accepts no writes except deletes. Free disk space and it will resume automatically.";
    return h(
      "div",
      { class: "card alarm", role: "alert" },
      h("strong", {}, `The disk of ${names} is full. `),
      text,
    );
  });
}

/** `group` holds alarms of one type, and `name` lists the members that raised them. */
function alarmNotice(group: readonly Alarm[], name: string, mayMaintain: boolean): HTMLElement {
  const alarm = alarmName(group[0]!);
  const confirm = action(() =>
    showDialog({
      title: "Disarm the alarm?",
      text:
        alarm === "NOSPACE"
          ? "Free space first, or the alarm will be raised again."
          : "Disarm it only after the cause has been fixed.",
      button: "Disarm",
      danger: true,
      submit: async () => {
        for (const raised of group) await disarm(raised);
        notify("Disarmed.");
        await cluster.poll();
      },
    }),
  );
  return h(
    "div",
    { class: "card alarm row wrap", role: "alert" },
    h("p", { class: "grow" }, h("strong", {}, `${alarm}, raised by ${name}. `), advice[alarm]),
    mayMaintain && [
      alarm === "NOSPACE" &&
        h("button", { class: "primary", onclick: action(remedyNoSpace) }, "Reclaim space"),
      h("button", { "data-for": `${alarm} ${name}`, onclick: confirm }, "Disarm"),
    ],
  );
}

function cardOf(state: MemberState, all: ClusterState, mayMaintain: boolean): HTMLElement {
  const { header, leader, members } = all;
  const { member, status } = state;
  const health = isHealthy(state);
  const role = roleOf(state, leader);
  return h(
    "article",
    { class: health === false ? "card unhealthy" : "card" },
    h("header", { class: "row" }, h("h2", {}, member.name || "(not started)"), tagOf(state, role)),
    h(
      "p",
      { class: "mono dim clip" },
      member.ID.toString(16),
      " ",
      (member.clientURLs.length > 0 ? member.clientURLs : member.peerURLs).join(" "),
    ),
    member.ID === header?.member_id && h("p", { class: "dim" }, "This member serves the console."),
    state.problems.map(({ text, age_ms, remedy }) =>
      h(
        "div",
        {},
        h("p", { class: "problem" }, serverText(text)),
        h(
          "p",
          { class: "dim" },
          age_ms >= 1000n && `For ${humanSeconds(Number(age_ms) / 1000)}. `,
          `Remedy: ${remedy}.`,
        ),
      ),
    ),
    status && memberFacts(state, members),
    mayMaintain && memberActions(state, all),
  );
}

function roleOf({ member }: MemberState, leader: bigint): string {
  if (member.ID === leader) return "leader";
  return member.isLearner ? "learner" : "follower";
}

/** Shows the member's role only if it responds and has a leader. */
function tagOf(state: MemberState, role: string): HTMLElement {
  const { status, problem } = state;
  if (status === undefined) {
    return problem === ""
      ? h("span", { class: "tag" }, "querying…")
      : h("span", { class: "tag delete" }, "no response");
  }
  const lacksLeader = hasProblem([state], "no-leader");
  return h("span", { class: `tag ${lacksLeader ? "delete" : role}` }, lacksLeader ? "no leader" : role);
}

function memberFacts(state: MemberState, members: readonly MemberState[]): HTMLElement {
  const { status } = state;
  const version = { name: "Version", text: versionOf(state) ?? "" };
  if (status?.header === undefined) return factList([version]);
  const applied = Number(status.raftAppliedIndex);
  const latest = Math.max(...members.map((other) => Number(other.status?.raftIndex ?? 0)));
  const behind = Math.max(0, latest - applied);
  return factList([
    { ...version, more: `etcd API ${status.version}` },
    {
      name: "Data",
      text: humanBytes(Number(status.dbSize)),
      more: `${humanBytes(Number(status.dbSizeInUse))} in use`,
    },
    { name: "Term", text: String(status.raftTerm) },
    { name: "Apply lag", text: behind === 1 ? "1 entry" : `${behind.toLocaleString("en")} entries` },
  ]);
}
