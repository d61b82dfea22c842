/** Finds the users whose certificates need an operator, for `ctl status` and `rotate --finish`. */
import type { Fault } from "../../lib/problems.ts";
import type { MemberReport } from "../../server/members/member-report.ts";
import type { MemberTrust } from "../../server/trust/member-trust.ts";
import type { KnownCertificate } from "../../state/auth/trust-state.ts";
import type { TrustedConnection, TrustedConnections } from "../../transport/tls/trusted-connections.ts";
import { expiryWarningMs } from "./certificate-watch.ts";

/** A report must fit into a peer's response limit. */
const usersMax = 100;

type Trust = Pick<MemberTrust, "secretIds" | "isRetired" | "certificates">;

const limited = (users: readonly string[]): string[] => [...new Set(users)].slice(0, usersMax);
const usersOf = (some: readonly { readonly user: string }[]): string[] => some.map(({ user }) => user);

export class SecretUse {
  readonly #trust: Trust;
  readonly #clients: Pick<TrustedConnections, "list">;
  /** The addresses of the connections that received the latest GOAWAY. */
  #renewed: ReadonlySet<string> = new Set();

  constructor(trust: Trust, clients: Pick<TrustedConnections, "list">) {
    this.#trust = trust;
    this.#clients = clients;
  }

  /** @param nowMs Unix time. */
  report(nowMs: number): MemberReport["secret"] {
    const [id = "", ...earlierIds] = this.#trust.secretIds;
    const restored = this.#trust.certificates().filter(({ status }) => status === "restored");
    const report = {
      id,
      restoredUsers: limited(usersOf(restored)),
      expiringUsers: limited(usersOf(this.#expiring(nowMs))),
    };

    const previousId = earlierIds.find((earlierId) => !this.#trust.isRetired(earlierId));
    if (previousId === undefined) return report;

    const oldUsers = [...this.#usersWithOldConnection(id), ...this.#usersWithTooFewCertificates(id, nowMs)];
    return { ...report, previousId, oldUsers: limited(oldUsers) };
  }

  /** Every user can read a problem, so only `report` has the names. */
  expiryFault(nowMs: number): Fault {
    const times = this.#expiring(nowMs).map(({ expiresMs }) => expiresMs);
    const subject = "clients";
    if (times.length === 0) return { kind: "certificate", subject, text: undefined };

    const firstMs = Math.min(...times);
    const date = new Date(firstMs).toISOString().slice(0, 10);
    return {
      kind: "certificate",
      subject,
      text: `a client certificate ${firstMs > nowMs ? "expires" : "expired"} on ${date}`,
      remedy:
        "find it with `etclite ctl cert list`, and install files from `etclite ctl cert issue USER --out DIR`, or revoke it if it is unused",
    };
  }

  /** A certificate whose user has a later one counts as replaced, unless a connection still uses it. */
  #expiring(nowMs: number): KnownCertificate[] {
    const certificates = this.#trust.certificates();
    const isDue = ({ expiresMs }: KnownCertificate) => expiresMs < nowMs + expiryWarningMs;
    const due = certificates.filter(isDue);
    if (due.length === 0) return due;

    const renewedUsers = new Set(usersOf(certificates.filter((certificate) => !isDue(certificate))));
    const inUse = new Set(this.#clients.list().map(({ serial }) => serial));
    return due.filter(({ user, serial }) => !renewedUsers.has(user) || inUse.has(serial));
  }

  #usersWithOldConnection(currentId: string): string[] {
    const current = this.#clients.list().filter(({ secretId, isCtl }) => secretId === currentId && !isCtl);
    const reconnected = new Set(current.map(clientOf));

    // After GOAWAY, an old connection stays open for its streams. They resume on the client's new one.
    const hasMoved = (old: TrustedConnection) =>
      this.#renewed.has(old.address) && reconnected.has(clientOf(old));
    return usersOf(this.#oldConnections().filter((old) => !hasMoved(old)));
  }

  /**
   * Each old certificate may belong to another client, which need not be connected now, and so needs a new
   * one of its own.
   */
  #usersWithTooFewCertificates(currentId: string, nowMs: number): string[] {
    const valid = this.#trust.certificates().filter(({ expiresMs }) => expiresMs > nowMs);

    const users: string[] = [];
    for (const [user, own] of Map.groupBy(valid, (certificate) => certificate.user)) {
      const newCount = own.filter(({ secretId }) => secretId === currentId).length;
      if (newCount < own.length - newCount) users.push(user);
    }
    return users;
  }

  /** Returns the addresses of the connections to which the caller must send GOAWAY. */
  renew(): ReadonlySet<string> {
    this.#renewed = new Set(this.#oldConnections().map(({ address }) => address));
    return this.#renewed;
  }

  #oldConnections(): TrustedConnection[] {
    const [id] = this.#trust.secretIds;
    return this.#clients.list().filter(({ secretId, isCtl }) => secretId !== id && !isCtl);
  }
}

/** The user and the host, without the port. */
const clientOf = ({ user, address }: TrustedConnection): string => `${user} ${address.replace(/:\d+$/, "")}`;
