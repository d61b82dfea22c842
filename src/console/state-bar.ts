/** The banner below the header, which warns about cluster problems and is hidden otherwise. */
import { isDiskFull } from "./care.ts";
import { cluster } from "./cluster.ts";
import { h, replace } from "./dom.ts";
import { clockTime } from "./times.ts";

/** How long the recovery message stays visible. */
const relievedMs = 30_000;

export function stateBar(reload: () => void): HTMLElement {
  const bar = h("div", { class: "state", role: "status", hidden: true });
  /** The message to show on recovery; empty if there has been no problem. */
  let relief = "";
  let relieved: ReturnType<typeof setTimeout> | undefined;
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
    const trouble = troubleNow();
    if (trouble) {
      clearTimeout(relieved);
      const { title, text } = trouble;
      relief = trouble.relief;
      show("bad", title, text, h("a", { class: "button small", href: "#/cluster" }, "View members"));
    } else if (relief !== "") {
      relieved = setTimeout(hide, relievedMs);
      const again = () => {
        hide();
        reload();
      };
      const button = h("button", { class: "small", onclick: again }, "Reload");
      show("good", relief, "The data shown may be stale.", button);
      relief = "";
    }
  });
  return bar;
}

interface Trouble {
  readonly title: string;
  readonly text: string;
  /** The message to show on recovery. */
  readonly relief: string;
}

function troubleNow(): Trouble | undefined {
  const { silentSince, hasLeader, leaderSince, ownName, state } = cluster;
  if (silentSince !== undefined) {
    return {
      title: `No response from ${ownName}`,
      text: `since ${clockTime(silentSince)}. The data shown is stale.`,
      relief: `${ownName} is responding again.`,
    };
  }
  if (!hasLeader) {
    return {
      title: "The cluster has no leader",
      text: `since ${clockTime(leaderSince)}. Writes are unavailable. The data shown is local to ${ownName} and may be stale.`,
      relief: "A leader has been elected.",
    };
  }
  const { alarms: raised = [], members = [] } = state ?? {};
  const alarms = raised.map(({ alarm }) => alarm);
  const relief = "The alarm has been cleared.";
  if (alarms.includes("CORRUPT")) {
    return {
      title: "Members have inconsistent data.",
      text: "Writes are rejected until the corruption is repaired.",
      relief,
    };
  }
  if (!alarms.includes("NOSPACE")) return undefined;
  const full = members.find((member) => isDiskFull(member));
  if (full && raised.every(({ memberID }) => memberID === full.member.ID)) {
    const title = `The disk of ${full.member.name || "this member"} is full.`;
    return { title, text: "This member accepts reads and deletes but rejects other writes.", relief };
  }
  return {
    title: "The database has reached its quota.",
    text: "Reads and deletes are accepted; other writes are rejected.",
    relief,
  };
}
