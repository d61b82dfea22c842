/** The Leases view, which shows each lease's remaining TTL. */
import { leaseGrant, leaseLeases, leaseRevoke } from "../../client/methods/lease.ts";
import { messageOf } from "../../lib/caught.ts";
import { call } from "../api.ts";
import { displayKey, toUrl } from "../bytes.ts";
import { cluster } from "../cluster.ts";
import { action, h, notify, replace, showDialog, tableHead } from "../dom.ts";
import { countText, keysText, namesText } from "../key-texts.ts";
import { type Lease, readLease, readLeases, secondsLeft } from "../leases.ts";
import { humanSeconds } from "../times.ts";
import type { View, ViewFactory } from "../view.ts";

/** Leases looked up at first, and for each "Show more". Each takes a request. */
const pageLeases = 200;
const refreshMs = 15_000;
const tickMs = 500;

/** Parses a TTL that the user has typed. @throws Error unless it is a positive integer. */
export function ttlOf(seconds: string): bigint {
  if (!/^[1-9]\d{0,17}$/.test(seconds))
    throw new Error("the TTL must be a positive integer number of seconds");
  return BigInt(seconds);
}

export const leasesView: ViewFactory = () => new LeasesView();

class LeasesView implements View {
  readonly element: HTMLElement;
  readonly #list = h("div", { class: "card scroll" }, h("p", { class: "dim" }, "Loading…"));
  #wanted = pageLeases;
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
    const wanted = this.#wanted;
    const ids = (await call(leaseLeases, {}, { isLocal: true })).leases.map(({ ID }) => ID);
    // Only the leader knows the remaining TTLs.
    const { hasLeader } = cluster;
    const leases = hasLeader ? await readLeases(ids.slice(0, wanted), { withKeys: true }) : [];
    if (wanted !== this.#wanted) return;

    const total = ids.length === 1 ? "1 lease" : `${countText(ids.length)} leases`;
    this.#updates = [];
    if (ids.length === 0) return replace(this.#list, h("p", { class: "empty" }, "There are no leases."));
    if (!hasLeader)
      return replace(this.#list, h("p", { class: "empty" }, `${total}. Listing them requires a leader.`));

    const showMore = action(() => {
      this.#wanted = wanted + pageLeases;
      return this.#load();
    });
    const more = h(
      "div",
      { class: "row" },
      h("p", { class: "dim grow" }, `Showing ${countText(leases.length)} of ${total}.`),
      h("button", { onclick: showMore }, "Show more"),
    );
    replace(this.#list, this.#table(leases.sort((a, b) => a.endsAt - b.endsAt)), ids.length > wanted && more);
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
    const bar = h("progress", { max: lease.grantedTtl, value: 0, "aria-label": "Time left" });
    const text = h("span", { class: "num" });
    const update = () => {
      const seconds = secondsLeft(lease);
      text.textContent = humanSeconds(seconds);
      bar.value = seconds;
    };
    update();
    this.#updates.push(update);

    const revoke = h(
      "button",
      { class: "danger small", onclick: action(() => this.#revoke(lease.id)) },
      "Revoke",
    );
    return h(
      "tr",
      {},
      h("td", { class: "mono" }, lease.id.toString(16)),
      h("td", { class: "left" }, text, bar),
      h("td", { class: "num" }, humanSeconds(lease.grantedTtl)),
      h("td", { class: "mono key" }, keyLinks(lease.keys)),
      h("td", {}, revoke),
    );
  }

  /** Reads the lease again, because it may have more keys than when it was listed. */
  async #revoke(id: bigint): Promise<void> {
    const lease = await readLease(id, { withKeys: true });
    if (lease === undefined) {
      this.#loadQuietly();
      return notify("This lease has already ended.");
    }

    const { keys } = lease;
    return showDialog({
      title: "Revoke this lease?",
      text:
        keys.length === 0
          ? "It has no keys."
          : `This also deletes its ${keysText(keys.length)}: ${namesText(keys)}.`,
      button: "Revoke",
      danger: true,
      submit: async () => {
        await call(leaseRevoke, { ID: id });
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
