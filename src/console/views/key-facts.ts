/** The facts of a key's current version: its revisions with their times, and its lease with the time left. */
import { leaseText } from "../../client/text.ts";
import { cluster } from "../cluster.ts";
import { h } from "../dom.ts";
import { factList } from "../facts.ts";
import { readLease, secondsLeft } from "../leases.ts";
import { timesOf, type Version } from "../store.ts";
import { humanSeconds, timeText } from "../times.ts";

/** Keeps a line's height until its text is known. */
const blank = "\u00a0";

/** `linksLease` makes the lease a link to the Leases view. */
export function keyFacts(version: Version, linksLease: boolean): HTMLElement {
  const { lease, modRevision, createRevision } = version;
  const [modified, created] = [h("span", {}, blank), h("span", {}, blank)];
  timesOf([modRevision, createRevision]).then(
    (times) => {
      modified.textContent = timeText(times.get(modRevision)) || "time not recorded";
      created.textContent = timeText(times.get(createRevision)) || "time not recorded";
    },
    () => {},
  );

  const id = h(
    linksLease ? "a" : "span",
    { class: "mono", href: linksLease && "#/leases" },
    leaseText(lease),
  );
  return factList([
    { name: "Version", text: String(version.version) },
    { name: "Modified at", text: `revision ${modRevision}`, more: modified },
    { name: "Created at", text: `revision ${createRevision}`, more: created },
    ...(lease === 0n ? [] : [{ name: "Lease", text: id, more: timeLeft(lease) }]),
  ]);
}

/** A lease can be renewed at any time, so it is looked up again after each poll, while it is shown. */
function timeLeft(id: bigint): HTMLElement {
  const element = h("span", {}, blank);
  const update = async () => {
    element.textContent = await readLease(id).then(
      (lease) => (lease ? `${humanSeconds(secondsLeft(lease))} left` : "ended"),
      () => "time left unknown",
    );
  };
  const unlisten = cluster.listen(() => (element.isConnected ? void update() : unlisten()));
  void update();
  return element;
}
