/** The banner below the header, which warns about cluster problems and is hidden otherwise. */

import { AlarmType } from "../codec/gen/services.ts";
import { cluster, isDiskFull } from "./cluster.ts";
import { h, replace } from "./dom.ts";
import { consoleLinks } from "./member-link.ts";
import { clockTime } from "./times.ts";

/** How long the recovery message stays visible. */
const recoveryNoticeMs = 30_000;

export function stateBar(reload: () => void): HTMLElement {
  const bar = h("div", { class: "state", role: "status", hidden: true });
  /** The message to show on recovery; empty if there has been no problem. */
  let recoveryMessage = "";
  let hideTimer: ReturnType<typeof setTimeout> | undefined;
  let shown = "";
  const show = (kind: "bad" | "good", title: string, text: string, ...more: Node[]) => {
    // Update only on change, because screen readers announce every update.
    if (shown === title + text) return;
    shown = title + text;
    bar.hidden = false;
    bar.className = `state ${kind}`;
    replace(bar, h("p", {}, h("strong", {}, title), " ", text), ...more);
  };
  const hide = () => {
    bar.hidden = true;
    shown = "";
  };
  cluster.listen(() => {
    const problem = currentProblem();
    if (problem) {
      clearTimeout(hideTimer);
      const { title, text, link = "View members" } = problem;
      recoveryMessage = problem.recoveryMessage;
      const ways = cluster.unresponsiveSince === undefined ? [] : consoleLinks(cluster.peers);
      show("bad", title, text, ...ways, h("a", { class: "button small", href: "#/cluster" }, link));
    } else if (cluster.state === undefined) {
      // The user has to log in, and no data is shown.
      recoveryMessage = "";
      hide();
    } else if (recoveryMessage !== "") {
      hideTimer = setTimeout(hide, recoveryNoticeMs);
      const again = () => {
        hide();
        reload();
      };
      const button = h("button", { class: "small", onclick: again }, "Reload");
      show("good", recoveryMessage, "The data shown may be stale.", button);
      recoveryMessage = "";
    }
  });
  return bar;
}

interface ClusterProblem {
  readonly title: string;
  readonly text: string;
  /** The text of the link to the cluster view. */
  readonly link?: string;
  /** The message to show on recovery. */
  readonly recoveryMessage: string;
}

function currentProblem(): ClusterProblem | undefined {
  const { unresponsiveSince, hasLeader, leaderSince, ownName, state } = cluster;
  if (unresponsiveSince !== undefined) {
    return {
      title: `No response from ${ownName}`,
      text: `since ${clockTime(unresponsiveSince)}. The data shown is stale.`,
      recoveryMessage: `${ownName} is responding again.`,
    };
  }
  if (cluster.sharedLog?.isAvailable === false) {
    return {
      title: `${ownName} cannot use the shared log.`,
      text: "It accepts no writes, and the data shown may be stale.",
      recoveryMessage: "The shared log is available again.",
    };
  }
  if (!hasLeader) {
    return {
      title: `${ownName} cannot reach a leader`,
      text: `since ${clockTime(leaderSince)}. It accepts no writes, and the data shown may be stale.`,
      recoveryMessage: `${ownName} reaches a leader again.`,
    };
  }
  const { alarms: raised = [], members = [] } = state ?? {};
  const alarms = raised.map(({ alarm }) => alarm);
  const recoveryMessage = "The alarm has been cleared.";
  if (alarms.includes(AlarmType.CORRUPT)) {
    return {
      title: "Members have inconsistent data.",
      text: "Writes are rejected until the corruption is repaired.",
      recoveryMessage,
    };
  }
  if (!alarms.includes(AlarmType.NOSPACE)) return undefined;
  const full = members.find((member) => isDiskFull(member));
  if (full && raised.every(({ memberID }) => memberID === full.member.ID)) {
    const title = `The disk of ${full.member.name || "this member"} is full.`;
    return {
      title,
      text: "This member accepts reads and deletes but rejects other writes.",
      recoveryMessage,
    };
  }
  return {
    title: "The database has reached its quota.",
    text: "Reads and deletes are accepted; other writes are rejected.",
    link: "Reclaim space",
    recoveryMessage,
  };
}
