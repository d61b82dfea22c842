/** One row of the Leases view. It is updated in place, so it keeps the focus and its expanded keys. */
import { leaseText } from "../../client/text.ts";
import { cluster } from "../cluster.ts";
import { action, h, patch, replace } from "../dom.ts";
import { haveSameKeys, type Lease, readLease, secondsLeft } from "../leases.ts";
import { mayAccess, mayWriteAny, type Permission } from "../store.ts";
import { humanSeconds } from "../times.ts";
import { keyList } from "./key-list.ts";

/** A lease can be renewed at any time, so it is read again after a tenth of its TTL, within these limits. */
const rereadMs = { min: 500, max: 15_000 } as const;
/** Up to this many keys are read again after each write that a poll has noticed. */
const fewKeysMax = 100;

export class LeaseRow {
  readonly element: HTMLElement;
  readonly #id: bigint;
  readonly #left = h("span", { class: "num" }, "checking…");
  readonly #bar = h("progress", { value: 0, "aria-label": "Time left" });
  readonly #granted = h("td", { class: "num" });
  readonly #keyCell = h("td", { class: "key" });
  readonly #revoke: HTMLElement;
  readonly #permissions: readonly Permission[] | undefined;
  #lease: Lease | undefined;
  #hasEnded = false;
  #keys: readonly string[] = [];
  #readAt = Number.NEGATIVE_INFINITY;
  #keysReadAt = Number.NEGATIVE_INFINITY;

  #keysRevision: bigint | undefined;

  constructor(id: bigint, permissions: readonly Permission[] | undefined, revoke: () => Promise<void>) {
    this.#id = id;
    this.#permissions = permissions;
    const hidden = !mayWriteAny(permissions);
    this.#revoke = h("button", { class: "danger small", hidden, onclick: action(revoke) }, "Revoke");
    this.element = h(
      "tr",
      {},
      h("td", { class: "mono" }, leaseText(id)),
      h("td", { class: "left" }, this.#left, this.#bar),
      this.#granted,
      this.#keyCell,
      h("td", {}, this.#revoke),
    );
  }

  get isUnread(): boolean {
    return this.#lease === undefined && !this.#hasEnded;
  }

  /** Whether the row is on the screen, and may show less time than the lease has. */
  get isDue(): boolean {
    const tenthMs = (this.#lease?.grantedTtl ?? 0) * 100;
    const intervalMs = Math.min(rereadMs.max, Math.max(rereadMs.min, tenthMs));
    const hasRunOut = this.#lease !== undefined && secondsLeft(this.#lease) === 0;
    const isOld = hasRunOut || this.#mayHaveOtherKeys || performance.now() - this.#readAt >= intervalMs;
    if (this.#hasEnded || !isOld) return false;

    const { top, bottom } = this.element.getBoundingClientRect();
    return bottom > 0 && top < window.innerHeight;
  }

  get #mayHaveOtherKeys(): boolean {
    return this.#keys.length <= fewKeysMax && this.#keysRevision !== cluster.state?.header?.revision;
  }

  /** Makes the lease and its keys due. */
  markStale(): void {
    this.#readAt = Number.NEGATIVE_INFINITY;
    this.#keysReadAt = Number.NEGATIVE_INFINITY;
  }

  async read(): Promise<void> {
    const startedAt = performance.now();
    // A lease can have many thousands of keys.
    const revision = cluster.state?.header?.revision;
    const withKeys = this.#mayHaveOtherKeys || startedAt - this.#keysReadAt >= rereadMs.max;
    const lease = await readLease(this.#id, { withKeys });
    this.#lease = lease;
    this.#readAt = startedAt;
    if (lease === undefined) return this.#showEnded();

    this.#bar.max = lease.grantedTtl;
    patch(this.#granted, humanSeconds(lease.grantedTtl));
    this.showTimeLeft();
    if (!withKeys) return;

    this.#keysReadAt = startedAt;
    this.#keysRevision = revision;
    // Revoking requires permission to write each key of the lease.
    const mayWriteAll = lease.keys.every((key) => mayAccess(this.#permissions, key, "mayWrite"));
    this.#revoke.hidden = !mayWriteAll || !mayWriteAny(this.#permissions);
    if (!haveSameKeys(this.#keys, lease.keys))
      replace(this.#keyCell, keyList(lease.keys, { hasLinks: true }));
    this.#keys = lease.keys;
  }

  /** Only the server knows whether a lease has ended when its countdown has. */
  showTimeLeft(): void {
    if (this.#lease === undefined) return;

    const seconds = secondsLeft(this.#lease);
    const text = seconds > 0 ? humanSeconds(seconds) : "checking…";
    if (text === this.#left.textContent) return;
    this.#left.textContent = text;
    this.#bar.value = seconds;
  }

  #showEnded(): void {
    this.#hasEnded = true;
    this.#bar.remove();
    replace(this.#left, h("span", { class: "tag delete" }, "ended"));
    replace(this.#keyCell);
    this.#revoke.remove();
  }
}
