/**
 * Admits the connections of one port by a cluster secret, and closes them when it no longer would. See
 * DESIGN.md.
 */
import type { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";
import type { Logger } from "../../lib/logger.ts";
import { addressOf } from "../listen/peer.ts";
import { commonNameOf, peerCertificate } from "./certificate-names.ts";
import { isForCtl, serialOf } from "./client-certificates.ts";
import { issuerSecretIdOf } from "./cluster-secret.ts";
import { certificatesIn } from "./read-pem.ts";
import type { CaOption, ConnectionTrust, TlsSettings } from "./tls-settings.ts";

/** The trust state, as far as this member knows it. */
export interface TrustPolicy {
  isRetired(secretId: string): boolean;
  /** Whether the cluster has this certificate in its list. */
  isListed(serial: string, user: string): boolean;
  /** Resolves when this member has applied all committed entries, or has failed to. */
  catchUp(): Promise<void>;
}

export interface TrustedConnection {
  readonly socket: TLSSocket;
  readonly address: string;
  /** Empty for a peer. */
  readonly user: string;
  readonly serial: string;
  /** The secret that the certificate names as its issuer. */
  readonly secretId: string;
  /** Whether the certificate is one that a command has issued in memory. */
  readonly isCtl: boolean;
}

interface Tracked extends TrustedConnection {
  readonly certificate: X509Certificate;
  /**
   * The secrets that were trusted in the handshake. A cross-certificate from any of them may have admitted
   * it.
   */
  readonly handshakeIds: readonly string[];
  /**
   * Whether the secret `secretId` has signed the certificate itself. Undefined until this member has that
   * secret.
   */
  isSigned: boolean | undefined;
}

/** Far more than the certificates that the members of a cluster have at one time. */
const knownPeersMax = 64;

export class TrustedConnections implements ConnectionTrust {
  readonly #side: TlsSettings["side"];
  readonly #policy: TrustPolicy;
  readonly #logger: Logger;
  /** Keyed by socket. */
  readonly #open = new Map<object, Tracked>();
  /** The serial numbers of the peers' latest certificates, oldest first. */
  readonly #knownPeers = new Set<string>();
  readonly #onRotation = new Set<() => void>();
  /** Keyed by the ID of the secret. The first is that of this member's own certificate. */
  #authorities: ReadonlyMap<string, X509Certificate> = new Map();
  #wasRetired = false;

  constructor(side: TlsSettings["side"], policy: TrustPolicy, logger: Logger) {
    this.#side = side;
    this.#policy = policy;
    this.#logger = logger.at("tls");
  }

  /**
   * Whether this member's own certificate is from a retired secret. It then admits no peer, and clients only
   * as anonymous ones.
   */
  get isRetired(): boolean {
    return this.#ownId !== undefined && this.#policy.isRetired(this.#ownId);
  }

  get #ownId(): string | undefined {
    return this.#authorities.keys().next().value;
  }

  /** The open connections that have presented a certificate. */
  list(): TrustedConnection[] {
    return [...this.#open.values()];
  }

  /** Whether the connection has a command's certificate, which this member's current secret has signed. */
  isCurrentCtl(socket: object): boolean {
    const connection = this.#open.get(socket);
    return connection?.isCtl === true && connection.isSigned === true && connection.secretId === this.#ownId;
  }

  /**
   * Calls `listener` when this member or a peer starts to use another secret, so that open connections depend
   * on an earlier one.
   */
  onRotation(listener: () => void): void {
    this.#onRotation.add(listener);
  }

  /** Sets the CAs of the secret file as it was last loaded. */
  setAuthorities(ca: CaOption): void {
    const previousId = this.#ownId;
    this.#authorities = authoritiesIn(ca);
    this.recheck();
    if (previousId !== this.#ownId) this.#notifyRotation();
  }

  /**
   * Returns the reason to reject a connection whose chain is valid, or else tracks it until it closes.
   * @param handshakeCa The CAs with which its handshake started. A remote end can delay a handshake until
   * they have changed.
   */
  admit(socket: TLSSocket, handshakeCa: CaOption): string | undefined {
    const connection = this.#describe(socket, handshakeCa);
    if (connection === undefined) return "tls: the connection has no certificate";

    const rejection = this.#rejectionOf(connection);
    if (rejection !== undefined || socket.destroyed) return rejection;

    if (this.#side === "peer") this.#notePeer(connection);
    this.#open.set(socket, connection);
    socket.once("close", () => this.#open.delete(socket));
    return undefined;
  }

  /**
   * Like `admit`, but first catches up if it would reject a client: another member may just have added its
   * certificate.
   */
  admitLatest(socket: TLSSocket, handshakeCa: CaOption): Promise<string | undefined> | string | undefined {
    const rejection = this.admit(socket, handshakeCa);
    if (rejection === undefined || this.#side === "peer") return rejection;

    return this.#policy
      .catchUp()
      .then(() => this.admit(socket, handshakeCa))
      .catch(() => rejection);
  }

  /** Closes the connections that `admit` would now reject. */
  recheck(): void {
    const { isRetired } = this;
    const hasChanged = isRetired !== this.#wasRetired;
    this.#wasRetired = isRetired;

    const closed = new Map<string, number>();
    for (const connection of this.#open.values()) {
      // A connection keeps the identity, or the lack of one, with which it was admitted.
      const reason = hasChanged ? "this member's cluster secret was retired" : this.#rejectionOf(connection);
      if (reason === undefined) continue;

      this.#open.delete(connection.socket);
      connection.socket.destroy();
      closed.set(reason, (closed.get(reason) ?? 0) + 1);
    }

    for (const [reason, connections] of closed)
      this.#logger.warn("closed connections that are no longer trusted", {
        endpoint: this.#side,
        connections,
        reason,
      });
  }

  #describe(socket: TLSSocket, handshakeCa: CaOption): Tracked | undefined {
    const certificate = peerCertificate(socket);
    if (certificate === undefined) return undefined;

    return {
      socket,
      address: addressOf(socket),
      user: commonNameOf(socket),
      secretId: issuerSecretIdOf(certificate) ?? "",
      isCtl: isForCtl(certificate),
      certificate,
      serial: serialOf(certificate),
      // verify-peer-certificate.ts may have accepted the chain with the current CAs.
      handshakeIds: [...authoritiesIn(handshakeCa).keys(), ...this.#authorities.keys()],
      isSigned: undefined,
    };
  }

  #rejectionOf(connection: Tracked): string | undefined {
    const { secretId, serial, user, isCtl } = connection;
    // A client must be able to connect, to learn why its calls fail.
    if (this.isRetired)
      return this.#side === "peer" ? "tls: this member's cluster secret is retired" : undefined;

    if (!this.#hasTrustedSecret(connection))
      return `tls: the certificate is from the cluster secret ${secretId}, which is not trusted: run \`etclite join\` with the current token on a member, or \`etclite ctl cert issue\` for a client`;

    const needsListing = this.#side === "client" && !isCtl;
    if (needsListing && !this.#policy.isListed(serial, user))
      return `tls: the certificate ${serial} of ${JSON.stringify(user)} is revoked, or was never added: issue a new one with \`etclite ctl cert issue\``;
    return undefined;
  }

  #hasTrustedSecret(connection: Tracked): boolean {
    const { secretId, certificate, handshakeIds } = connection;
    const isTrusted = (id: string) => this.#authorities.has(id) && !this.#policy.isRetired(id);
    if (this.#policy.isRetired(secretId)) return false;

    // The issuer's name is no proof: a holder of an earlier secret can cross-sign a CA with that name.
    const authority = this.#authorities.get(secretId);
    if (authority !== undefined) connection.isSigned ??= certificate.verify(authority.publicKey);
    if (connection.isSigned !== undefined) return connection.isSigned && isTrusted(secretId);

    // Not every runtime reports the chain, so it is unknown which of them has cross-signed the issuer.
    return handshakeIds.every(isTrusted);
  }

  #notePeer({ serial, secretId }: Tracked): void {
    if (this.#knownPeers.has(serial)) return;

    this.#knownPeers.add(serial);
    if (this.#knownPeers.size > knownPeersMax) {
      const [oldest] = this.#knownPeers;
      this.#knownPeers.delete(oldest!);
    }

    const isOtherSecretInUse = this.list().some((other) => other.secretId !== secretId);
    if (isOtherSecretInUse) this.#notifyRotation();
  }

  #notifyRotation(): void {
    for (const listener of this.#onRotation) listener();
  }
}

/** Caches the parsed CAs for each loaded secret file. */
const parsed = new WeakMap<object, ReadonlyMap<string, X509Certificate>>();

/** Returns the CAs by the ID of their secret. */
function authoritiesIn(ca: CaOption): ReadonlyMap<string, X509Certificate> {
  if (!Array.isArray(ca)) return new Map();

  const known = parsed.get(ca);
  if (known !== undefined) return known;

  const certificates = certificatesIn(ca.join("\n"));
  const authorities = new Map(certificates.map((one) => [issuerSecretIdOf(one) ?? "", one]));
  parsed.set(ca, authorities);
  return authorities;
}
