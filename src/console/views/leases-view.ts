/** The Leases view, which shows each lease's remaining TTL. */
import { leaseLeases } from "../../client/methods/lease.ts";
import { leaseText } from "../../client/text.ts";
import { pause } from "../../client/waiting.ts";
import { call } from "../api.ts";
import { cluster } from "../cluster.ts";
import { action, h, notify, patch, showDialog, tableHead, userConfirms } from "../dom.ts";
import { errorText } from "../error-text.ts";
import { countText, keysText } from "../key-texts.ts";
import { grantLease, haveSameKeys, maxConcurrentRequests, readLease, revokeLease } from "../leases.ts";
import { whileVisible } from "../live.ts";
import type { Permission } from "../store.ts";
import type { View, ViewFactory } from "../view.ts";
import { keyList } from "./key-list.ts";
import { LeaseRow } from "./lease-row.ts";

/** Leases listed at first, and for each "Show more". Each takes a request. */
const pageLeases = 200;
const listIntervalMs = 15_000;
const tickMs = 250;

export const leasesView: ViewFactory = ({ permissions }) => new LeasesView(permissions);

/** One loop makes all reads, so that they never pile up on a slow member. */
class LeasesView implements View {
  readonly element: HTMLElement;
  readonly #problem = h("p", { class: "problem", role: "alert" });
  readonly #body = h("tbody", {});
  readonly #table = h(
    "table",
    { class: "leases", hidden: true },
    tableHead(["Lease", "Time left", "Granted", "Keys", ""]),
    this.#body,
  );
  readonly #footer = h("div", { class: "row" }, h("p", { class: "dim" }, "Loading…"));
  readonly #rows = new Map<bigint, LeaseRow>();
  readonly #left = new AbortController();
  #wanted = pageLeases;
  /** The number of leases at the latest listing, including those without a row. */
  #count = 0;
  #listedAt = Number.NEGATIVE_INFINITY;
  readonly #tick = setInterval(() => {
    for (const row of this.#rows.values()) row.showTimeLeft();
  }, tickMs);
  /** Whether the member had a leader at the latest listing. */
  #hadLeader = true;
  /** The text of an empty list follows the poll. A list with rows may be too long for that. */
  readonly #unlisten = cluster.listen(() => {
    if (this.#count === 0 || this.#hadLeader !== cluster.hasLeader) this.#listSoon();
  });

  readonly #permissions: readonly Permission[] | undefined;

  constructor(permissions: readonly Permission[] | undefined) {
    this.#permissions = permissions;
    const grant = h("button", { class: "primary", onclick: action(() => this.#grant()) }, "Grant a lease");
    const reload = h("button", { onclick: () => this.#reload() }, "Reload");
    const list = h("div", { class: "card scroll" }, this.#table, this.#footer);
    this.element = h(
      "div",
      { class: "page" },
      h("div", { class: "row" }, grant, reload),
      this.#problem,
      list,
    );

    const onError = (error: unknown) =>
      patch(this.#problem, `This list may be out of date: ${errorText(error)}`);
    void whileVisible(this.#left.signal, (visible) => this.#follow(visible), onError);
  }

  show(): void {}

  leave(): void {
    this.#left.abort();
    clearInterval(this.#tick);
    this.#unlisten();
  }

  #reload(): void {
    this.#listSoon();
    for (const row of this.#rows.values()) row.markStale();
  }

  #listSoon(): void {
    this.#listedAt = Number.NEGATIVE_INFINITY;
  }

  async #follow(visible: AbortSignal): Promise<void> {
    this.#listSoon();
    while (!visible.aborted) {
      if (performance.now() - this.#listedAt >= listIntervalMs) await this.#list();

      const rows = [...this.#rows.values()];
      const unread = rows.filter(({ isUnread }) => isUnread).slice(0, maxConcurrentRequests);
      const next = new Set([...rows.filter(({ isDue }) => isDue), ...unread]);
      await Promise.all([...next].map((row) => row.read()));
      patch(this.#problem);
      if (unread.length === 0) await pause(tickMs, visible);
    }
  }

  /** Adds and removes rows. The others stay where they are, so that no button moves under the pointer. */
  async #list(): Promise<void> {
    this.#listedAt = performance.now();
    const ids = new Set((await call(leaseLeases, {}, { isLocal: true })).leases.map(({ ID }) => ID));
    this.#count = ids.size;
    this.#hadLeader = cluster.hasLeader;
    // Only the leader knows the remaining TTLs.
    const listed = cluster.hasLeader ? ids : new Set<bigint>();

    for (const [id, row] of this.#rows) {
      if (listed.has(id)) continue;
      row.element.remove();
      this.#rows.delete(id);
    }

    const added = [...listed].filter((id) => !this.#rows.has(id)).slice(0, this.#wanted - this.#rows.size);
    for (const id of added) {
      const row = new LeaseRow(id, this.#permissions, () => this.#revoke(id));
      this.#rows.set(id, row);
      this.#body.append(row.element);
    }

    this.#table.hidden = this.#rows.size === 0;
    patch(this.#footer, this.#footerFor(ids.size));
  }

  #footerFor(count: number): HTMLElement[] {
    const total = count === 1 ? "1 lease" : `${countText(count)} leases`;
    if (count === 0) return [h("p", { class: "empty grow" }, "There are no leases.")];
    if (this.#rows.size === 0)
      return [h("p", { class: "empty grow" }, `${total}. Listing them requires a leader.`)];
    if (this.#rows.size === count) return [];

    const showMore = () => {
      this.#wanted += pageLeases;
      this.#listSoon();
    };
    return [
      h("p", { class: "dim grow" }, `Showing ${countText(this.#rows.size)} of ${total}.`),
      h("button", { onclick: showMore }, "Show more"),
    ];
  }

  /** Reads the lease before the question and after it, because it can get keys at any time. */
  async #revoke(id: bigint): Promise<void> {
    const finish = (text: string) => {
      notify(text);
      this.#listSoon();
    };
    const endedText = "This lease has already ended.";
    const seen = await readLease(id, { withKeys: true });
    if (seen === undefined) return finish(endedText);

    return showDialog({
      title: "Revoke this lease?",
      ...effectOfRevoking(seen.keys),
      button: "Revoke",
      danger: true,
      submit: async (_, { signal }) => {
        const now = await readLease(id, { withKeys: true });
        if (now === undefined) return finish(endedText);

        signal.throwIfAborted();
        if (!haveSameKeys(seen.keys, now.keys)) await confirmRegardless(now.keys);
        await revokeLease(id);
        finish("Revoked.");
      },
    });
  }

  #grant(): Promise<void> {
    return showDialog({
      title: "Grant a lease",
      fields: [{ name: "ttl", label: "TTL in seconds", type: "number", value: "60", required: true }],
      button: "Grant",
      submit: async ({ ttl = "60" }) => {
        notify(`Granted ${leaseText(await grantLease(ttl))}.`);
        this.#listSoon();
      },
    });
  }
}

const effectOfRevoking = (keys: readonly string[]) => ({
  text: keys.length === 0 ? "It has no keys." : `This also deletes its ${keysText(keys.length)}:`,
  body: keyList(keys),
});

/** @throws Error if the user declines. */
async function confirmRegardless(keys: readonly string[]): Promise<void> {
  const question = {
    title: "The keys of the lease have changed",
    button: "Revoke anyway",
    cancel: "Go back",
  };
  const isConfirmed = await userConfirms({ ...question, ...effectOfRevoking(keys) });
  if (!isConfirmed) throw new Error("not revoked: the keys of the lease have changed");
}
