/**
 * Keeps one site from filling a witness hub's quota, which would stop the failover of all others. A site is a
 * user whose permissions are all below `/witness/`. It needs one small record, and writes it a few times per
 * election.
 */

import type { KeyPermission, UserRow } from "../../codec/auth-row.ts";
import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import type { AuthState } from "../../state/auth/auth-state.ts";
import { rootName } from "../../state/auth/caller.ts";
import { leaseGrant } from "../../state/requests/lease/lease-grant.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";

const prefix = "/witness/";
const prefixEnd = "/witness0";

/** A swap holds the record twice, and the record has under 1 KiB for eight clusters. */
const requestBytesMax = 8 * 1024;
/** Each member limits the history that a site adds to 80 KiB per second, which compaction keeps up with. */
const writesPerSecond = 10;
/** Adding a witness tests the store with about 30 writes. */
const burstWrites = 100;

export class WitnessSites {
  readonly #state: AuthState;
  readonly #monotonicMs: () => number;
  /**
   * When each site will have earned all the writes that it has made. A deleted user's entry goes with its
   * row.
   */
  readonly #earnedAtMs = new WeakMap<UserRow, number>();

  constructor(state: AuthState, monotonicMs: () => number) {
    this.#state = state;
    this.#monotonicMs = monotonicMs;
  }

  /**
   * Call before proposing a request for a user. Does nothing unless the user is a site.
   * @throws EtcdError PermissionDenied for a lease, `requestTooLarge` or `tooManyRequests`.
   */
  admit(username: string, { kind, bytes }: Pick<ProposedRequest, "kind" | "bytes">): void {
    const user = this.#state.user(username);
    if (user === undefined || !this.#isSite(user)) return;

    if (kind === leaseGrant) {
      const text = `etclite: a user whose permissions are all below ${prefix} cannot grant leases; give it a permission for another key`;
      throw new EtcdError(GrpcCode.permissionDenied, text);
    }
    if (bytes.length > requestBytesMax) throw errors.requestTooLarge();

    const nowMs = this.#monotonicMs();
    const msPerWrite = 1000 / writesPerSecond;
    const earnedAtMs = Math.max(this.#earnedAtMs.get(user) ?? nowMs, nowMs) + msPerWrite;
    if (earnedAtMs - nowMs > burstWrites * msPerWrite) throw errors.tooManyRequests();
    this.#earnedAtMs.set(user, earnedAtMs);
  }

  #isSite({ roles }: UserRow): boolean {
    let hasPermission = false;
    for (const role of roles) {
      if (role === rootName) return false;

      const permissions = this.#state.role(role)?.permissions ?? [];
      if (!permissions.every(isBelowPrefix)) return false;
      hasPermission ||= permissions.length > 0;
    }
    return hasPermission;
  }
}

function isBelowPrefix({ key, rangeEnd }: KeyPermission): boolean {
  if (!toBinaryKey(key).startsWith(prefix)) return false;

  const end = toBinaryKey(rangeEnd);
  const isUnbounded = end === "\0";
  return !isUnbounded && end <= prefixEnd;
}
