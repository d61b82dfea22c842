/**
 * The fault panel of `etclite dev`, a separate bundle that other servers' consoles never load. It calls only
 * the control server (cmd/dev/control-server.ts), so it works while the member that served the page is down.
 */
import { action, h, notify, replace } from "../dom.ts";
import type { View } from "../view.ts";

/** `MemberStatus` in embed/local-cluster/options.ts. */
interface Member {
  readonly name: string;
  readonly endpoint: string;
  readonly state: "running" | "paused" | "killed" | "removed";
  readonly isPartitioned: boolean;
  readonly delayMs: number;
  readonly isLeader: boolean;
}

type Send = (...words: string[]) => Promise<void>;

const pollIntervalMs = 500;

const effects = [
  ["Kill", "resets the member's connections, as a crash does. The member keeps its data."],
  ["Pause", "suspends the member. Its clients and peers hang."],
  ["Partition", "isolates the member from its peers. Clients still reach it."],
  ["Delay", "adds latency to everything that the member sends."],
] as const;

/** `controlUrl` is the control server's origin, or "" on its own page. */
export function faultsView(controlUrl: string): View {
  const summary = h("p", { class: "grow", role: "status" });
  const list = h("div", { class: "cards" });
  const cards = new Map<string, ReturnType<typeof memberCard>>();
  let timer: ReturnType<typeof setTimeout> | undefined;
  let hasLeft = false;

  const summarize = (text: string, isProblem: boolean) => {
    // Screen readers announce every update.
    if (summary.textContent !== text) summary.textContent = text;
    summary.classList.toggle("problem", isProblem);
  };
  const request = async (method: string, words: readonly string[]): Promise<string> => {
    const response = await fetch(`${controlUrl}/${words.map(encodeURIComponent).join("/")}`, { method });
    const { message = "", members = [] } = (await response.json()) as {
      message?: string;
      members?: Member[];
    };
    if (!response.ok) throw new Error(message);
    for (const member of members) {
      if (!cards.has(member.name)) {
        cards.set(member.name, memberCard(member, send));
        list.append(cards.get(member.name)!.element);
      }
      cards.get(member.name)!.update(member, members.length > 1);
    }
    const leader = members.find(({ isLeader }) => isLeader);
    summarize(leader ? `${leader.name} is the leader.` : "The cluster has no leader.", !leader);
    return message;
  };
  const send: Send = async (...words) => notify(await request("POST", words));
  const poll = async () => {
    await request("GET", ["status"]).catch(() =>
      summarize("No response from etclite dev. If it was restarted, reload a member's console.", true),
    );
    if (!hasLeft) timer = setTimeout(poll, pollIntervalMs);
  };
  void poll();

  const element = h(
    "div",
    { class: "page faults" },
    h(
      "div",
      { class: "row" },
      summary,
      h("button", { onclick: action(() => send("restore")) }, "Restore all"),
    ),
    list,
    effects.map(([name, effect]) => h("p", { class: "dim" }, h("strong", {}, name), ` ${effect}`)),
    controlUrl !== "" &&
      h(
        "p",
        { class: "dim" },
        "This page cannot be reloaded while its member is down. ",
        h("a", { href: `${controlUrl}/console` }, "The standalone panel"),
        " is always available.",
      ),
  );
  const leave = () => {
    hasLeft = true;
    clearTimeout(timer);
  };
  return { element, show: () => {}, leave };
}

/** The card is updated in place, so that polling keeps the focus and the typed delay. */
function memberCard({ name, endpoint }: Member, send: Send) {
  const tags = h("div", { class: "row wrap end grow" });
  const button = (label: string, style = "") =>
    h(
      "button",
      {
        class: style,
        "aria-label": `${label} ${name}`,
        onclick: action(() => send(label.toLowerCase(), name)),
      },
      label,
    );
  const [kill, pause, partition] = [button("Kill", "danger"), button("Pause"), button("Partition")];
  const restore = button("Restore", "primary");
  const delay = h("input", {
    type: "number",
    min: 0,
    max: 60_000,
    value: 200,
    required: true,
    "aria-label": `Delay of ${name} in milliseconds`,
  });
  const element = h(
    "section",
    { class: "card", "aria-label": name },
    h("div", { class: "row" }, h("h2", {}, name), tags),
    h("a", { class: "mono", href: `${endpoint}/console` }, endpoint),
    h("div", { class: "row wrap" }, kill, pause, partition),
    h(
      "form",
      { class: "row", onsubmit: action(() => send("delay", name, `${delay.value}ms`)) },
      h("button", { "aria-label": `Delay ${name}` }, "Delay"),
      delay,
      h("span", { class: "dim grow" }, "ms"),
      restore,
    ),
  );
  restore.type = "button";
  const update = ({ state, isLeader, isPartitioned, delayMs }: Member, hasPeers: boolean) => {
    const faults = [
      state !== "running" && state,
      isPartitioned && "partitioned",
      delayMs > 0 && `+${delayMs} ms`,
    ].filter(Boolean);
    replace(
      tags,
      isLeader && h("span", { class: "tag leader" }, "leader"),
      faults.length === 0 && h("span", { class: "tag" }, "running"),
      faults.map((fault) => h("span", { class: "tag delete" }, fault)),
    );
    kill.disabled = state === "killed" || state === "removed";
    pause.disabled = state !== "running";
    partition.disabled = isPartitioned || !hasPeers || state === "removed";
    restore.disabled = faults.length === 0 || state === "removed";
  };
  return { element, update };
}
