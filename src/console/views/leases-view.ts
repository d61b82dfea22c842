/** The Leases view, which shows each lease's remaining TTL. */
import { leaseGrant, leaseLeases, leaseRevoke, leaseTimeToLive } from "../../client/methods/lease.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { messageOf } from "../../lib/caught.ts";
import { call } from "../api.ts";
import { displayKey, toUrl } from "../bytes.ts";
import { cluster } from "../cluster.ts";
import { action, h, notify, replace, showDialog, tableHead } from "../dom.ts";
import { humanSeconds } from "../times.ts";
import type { View, ViewFactory } from "../view.ts";

/** Maximum number of leases whose TTL is fetched. The rest show only their ID. */
const detailedMax = 200;
const maxConcurrentRequests = 8;
const refreshMs = 15_000;
const tickMs = 500;

interface Lease {
  readonly id: bigint;
  readonly grantedTtl: number;
  /** The expiry in `performance.now()` time, or undefined if the TTL was not fetched. */
  readonly endsAt: number | undefined;
  readonly keys: readonly string[];
}

/** Parses a TTL that the user has typed. @throws Error unless it is a positive integer. */
export function ttlOf(seconds: string): bigint {
  if (!/^[1-9]\d{0,17}$/.test(seconds))
    throw new Error("the TTL must be a positive integer number of seconds");
  return BigInt(seconds);
}

async function readLease(id: bigint): Promise<Lease | undefined> {
  const { TTL, grantedTTL, keys } = await call(leaseTimeToLive, { ID: id, keys: true });
  if (Number(TTL) < 0) return undefined;
  const endsAt = performance.now() + Number(TTL) * 1_000;
  return { id, grantedTtl: Number(grantedTTL), endsAt, keys: keys.map(toBinaryKey) };
}

async function readLeases(): Promise<Lease[]> {
  const { leases } = await call(leaseLeases, {}, { isLocal: true });
  // Only the leader knows the remaining TTLs.
  const detailed = cluster.hasLeader ? detailedMax : 0;
  const ids = leases.map(({ ID }) => ID);
  const found: Lease[] = [];
  for (let at = 0; at < Math.min(ids.length, detailed); at += maxConcurrentRequests) {
    const some = await Promise.all(
      ids.slice(at, Math.min(at + maxConcurrentRequests, detailed)).map(readLease),
    );
    found.push(...some.filter((lease) => lease !== undefined));
  }
  found.sort((a, b) => a.endsAt! - b.endsAt!);
  const rest = ids.slice(detailed).map((id) => ({ id, grantedTtl: 0, endsAt: undefined, keys: [] }));
  return [...found, ...rest];
}

export const leasesView: ViewFactory = () => new LeasesView();

class LeasesView implements View {
  readonly element: HTMLElement;
  readonly #list = h("div", { class: "card scroll" }, h("p", { class: "dim" }, "Loading…"));
  #updates: (() => void)[] = [];
  readonly #tick = setInterval(() => {
    for (const update of this.#updates) update();
  }, tickMs);
  readonly #refresh = setInterval(() => this.#loadQuietly(), refreshMs);

  constructor() {
    const grant = h("button", { class: "primary", onclick: action(() => this.#grant()) }, "Grant a lease");
    const reload = h("button", { onclick: action(() => this.#load()) }, "Reload");
    this.element = h("div", { class: "page" }, h("div", { class: "row" }, grant, reload), this.#list);
    this.#loadQuietly();
  }

  show(): void {}

  leave(): void {
    clearInterval(this.#tick);
    clearInterval(this.#refresh);
  }

  async #load(): Promise<void> {
    const leases = await readLeases();
    this.#updates = [];
    const none = h("p", { class: "empty" }, "There are no leases.");
    replace(this.#list, leases.length === 0 ? none : this.#table(leases));
  }

  #loadQuietly(): void {
    this.#load().catch((error: unknown) => {
      replace(this.#list, h("p", { class: "problem", role: "alert" }, messageOf(error)));
    });
  }

  #table(leases: readonly Lease[]): HTMLElement {
    const rows = leases.map((lease) => this.#row(lease));
    return h(
      "table",
      { class: "leases" },
      tableHead(["Lease", "Time left", "Granted", "Keys", ""]),
      h("tbody", {}, rows),
    );
  }

  #row(lease: Lease): HTMLElement {
    const left = h("td", { class: "left" });
    const { endsAt } = lease;
    if (endsAt !== undefined) {
      const bar = h("progress", { max: lease.grantedTtl, value: 0, "aria-label": "Time left" });
      const text = h("span", { class: "num" });
      left.append(text, bar);
      const update = () => {
        const seconds = Math.max(0, (endsAt - performance.now()) / 1_000);
        text.textContent = humanSeconds(seconds);
        bar.value = seconds;
      };
      update();
      this.#updates.push(update);
    }
    const revoke = h(
      "button",
      { class: "danger small", onclick: action(() => this.#revoke(lease)) },
      "Revoke",
    );
    return h(
      "tr",
      {},
      h("td", { class: "mono" }, lease.id.toString(16)),
      left,
      h("td", { class: "num" }, lease.grantedTtl === 0 ? "" : humanSeconds(lease.grantedTtl)),
      h("td", { class: "mono key" }, keyLinks(lease.keys)),
      h("td", {}, revoke),
    );
  }

  #revoke(lease: Lease): Promise<void> {
    return showDialog({
      title: "Revoke this lease?",
      text: `This also deletes its ${lease.keys.length === 1 ? "key" : `${lease.keys.length} keys`}.`,
      button: "Revoke",
      danger: true,
      submit: async () => {
        await call(leaseRevoke, { ID: lease.id });
        notify("Revoked.");
        this.#loadQuietly();
      },
    });
  }

  #grant(): Promise<void> {
    return showDialog({
      title: "Grant a lease",
      fields: [{ name: "ttl", label: "TTL in seconds", type: "number", value: "60", required: true }],
      button: "Grant",
      submit: async ({ ttl = "60" }) => {
        const { ID } = await call(leaseGrant, { TTL: ttlOf(ttl) });
        notify(`Granted ${ID.toString(16)}.`);
        this.#loadQuietly();
      },
    });
  }
}

const linksMax = 5;

function keyLinks(keys: readonly string[]): (HTMLElement | string)[] {
  const links = keys
    .slice(0, linksMax)
    .map((key) => h("a", { href: `#/keys/${toUrl(key)}` }, displayKey(key)));
  return keys.length > linksMax ? [...links, `and ${keys.length - linksMax} more`] : links;
}
