/**
 * Keeps certificates, keys, CAs and revocation lists in sync with their files. The files are checked before
 * each handshake and reloaded if they have changed. An unusable change is logged once, and the previous
 * contents stay in use.
 */
import { stat } from "node:fs/promises";
import type { ConnectionOptions, TLSSocket, TlsOptions } from "node:tls";
import { messageOf } from "../../lib/caught.ts";
import type { LogFields, Logger } from "../../lib/logger.ts";
import type { TlsGate } from "../listen/tls-gate.ts";
import { alternativeNamesOf, formatName, peerCertificate } from "./certificate-names.ts";
import { peerIdentityError } from "./check-peer-identity.ts";
import { handshakeErrorOf } from "./client-error.ts";
import { loadMaterial, type TlsMaterial } from "./load-material.ts";
import { filesOf, requiresClientCertificates, type TlsSettings } from "./tls-settings.ts";
import { addressMismatchError, type Resolver, systemResolver } from "./verify-address.ts";
import { peerCertificateError } from "./verify-peer-certificate.ts";

/**
 * On most runtimes, a peer that rejects this server's certificate disconnects without an alert. This message
 * gives operators the likely cause.
 */
const earlyDisconnectMessage =
  "EOF before the first request; the peer may have rejected this certificate (remote error: tls: bad certificate)";

/** Rate limit for that warning, because the peer retries continuously. */
const disconnectWarningIntervalMs = 1_000;

export class TlsIdentity implements TlsGate {
  readonly settings: TlsSettings;
  readonly #logger: Logger;
  readonly #resolver: Resolver;
  readonly #onChange = new Set<(options: TlsOptions) => void>();
  #material: TlsMaterial;
  /** Fingerprint of the files at the last check, whether or not they were usable. */
  #fingerprint: string;
  #lastDisconnectWarningMs = Number.NEGATIVE_INFINITY;
  #running: Promise<void> | undefined;
  #waiting: Promise<void> | undefined;

  private constructor(
    settings: TlsSettings,
    logger: Logger,
    resolver: Resolver,
    first: { readonly material: TlsMaterial; readonly fingerprint: string },
  ) {
    this.settings = settings;
    this.#logger = logger.at("tls");
    this.#resolver = resolver;
    this.#material = first.material;
    this.#fingerprint = first.fingerprint;
    settings.connections?.setAuthorities(first.material.server.ca);
  }

  /** Loads the files. Rejects if they are unusable. */
  static async open(
    settings: TlsSettings,
    logger: Logger,
    resolver: Resolver = systemResolver,
  ): Promise<TlsIdentity> {
    const fingerprint = await fingerprintOf(settings);
    const material = await loadMaterial(settings);
    const identity = new TlsIdentity(settings, logger, resolver, { material, fingerprint });
    if (settings.renew) await identity.refresh();
    return identity;
  }

  /** Options for listeners, as of the last check. */
  get serverOptions(): TlsOptions {
    return this.#material.server;
  }

  /** Options for outgoing connections, as of the last check. */
  get cachedClientOptions(): ConnectionOptions {
    return this.#material.client;
  }

  /** Checks the files for changes and returns the options for an outgoing connection. */
  async clientOptions(): Promise<ConnectionOptions> {
    await this.refresh();
    return this.#material.client;
  }

  get isRequired(): boolean {
    return this.settings.isRequired === true;
  }

  get usesCommonName(): boolean {
    return this.settings.clientCertAuth && !this.settings.connections?.isRetired;
  }

  get verifiesCertificates(): boolean {
    return requiresClientCertificates(this.settings);
  }

  onChange(listener: (options: TlsOptions) => void): () => void {
    this.#onChange.add(listener);
    return () => this.#onChange.delete(listener);
  }

  /**
   * Reloads the files if they have changed. A check already in progress may have missed a change, so
   * concurrent callers share the next one.
   */
  refresh(): Promise<void> {
    if (this.#running === undefined) {
      this.#running = this.#update().finally(() => {
        this.#running = undefined;
      });
      return this.#running;
    }
    this.#waiting ??= this.#running.then(() => {
      this.#waiting = undefined;
      return this.refresh();
    });
    return this.#waiting;
  }

  async #update(): Promise<void> {
    await this.#reloadIfChanged();
    if (await this.settings.renew?.(String(this.#material.server.cert))) await this.#reloadIfChanged();
  }

  async #reloadIfChanged(): Promise<void> {
    const fingerprint = await fingerprintOf(this.settings);
    if (fingerprint === this.#fingerprint) return;
    let text: string | undefined;
    try {
      const material = await loadMaterial(this.settings);
      this.#material = material;
      for (const listener of this.#onChange) listener(material.server);
      this.settings.connections?.setAuthorities(material.server.ca);
      this.#logger.info("reloaded TLS files", this.#fileFields());
    } catch (cause) {
      const fields = { ...this.#fileFields(), error: (cause as Error).message };
      this.#logger.warn("failed to reload TLS files; keeping the previous ones", fields);
      text = `cannot reload its ${this.settings.side} certificates, and would not start again: ${fields.error}`;
    }
    this.#logger.problems?.set({ kind: "certificate", subject: this.settings.side, text });
    this.#fingerprint = fingerprint;
  }

  #fileFields(): LogFields {
    const { side, certFile, keyFile, trustedCaFile, crlFile } = this.settings;
    return {
      endpoint: side,
      "cert-file": certFile,
      "key-file": keyFile,
      ...(trustedCaFile !== "" && { "trusted-ca-file": trustedCaFile }),
      ...(crlFile !== "" && { "crl-file": crlFile }),
    };
  }

  /**
   * Returns the reason to reject the client, or undefined to admit it. The result is a promise if a DNS
   * lookup or the latest trust state may be needed.
   */
  admit(
    socket: TLSSocket,
    remoteAddress: string,
    handshake: TlsOptions = this.serverOptions,
    verifyClientAddress = this.settings.verifyClientAddress,
  ): Promise<string | undefined> | string | undefined {
    if (!requiresClientCertificates(this.settings)) return undefined;
    try {
      // A resumed session must not bypass the certificate checks.
      const certificate = peerCertificate(socket);
      if (certificate === undefined)
        return this.settings.isCertificateOptional ? undefined : "tls: client didn't provide a certificate";
      const { server, revoked } = this.#material;
      const rejection =
        peerCertificateError(socket, server.ca, "clientAuth") ??
        peerIdentityError(socket, this.settings, revoked);
      if (rejection !== undefined) return rejection;

      const { connections } = this.settings;
      if (connections !== undefined) return connections.admitLatest(socket, handshake.ca);
      if (!verifyClientAddress) return undefined;

      const host = remoteAddress.replace(/:\d*$/, "").replace(/^\[(.*)\]$/, "$1");
      return addressMismatchError(host, certificate, this.#resolver).catch(messageOf);
    } catch (cause) {
      // The runtime accepted the certificate in the handshake but cannot parse it.
      return messageOf(cause);
    }
  }

  /**
   * Returns this identity as the gate of a port that also checks each client's address against its
   * certificate.
   */
  withAddressCheck(): TlsGate {
    const identity = this;
    return {
      get serverOptions() {
        return identity.serverOptions;
      },
      get usesCommonName() {
        return identity.usesCommonName;
      },
      verifiesCertificates: this.verifiesCertificates,
      onChange: (listener) => this.onChange(listener),
      refresh: () => this.refresh(),
      // A Unix socket has no address to check.
      admit: (socket, remoteAddress, handshake) =>
        this.admit(socket, remoteAddress, handshake, Boolean(socket.remoteAddress)),
      rejected: (cause, socket, remoteAddress) => this.rejected(cause, socket, remoteAddress),
      closedWithoutRequest: (socket, remoteAddress) => this.closedWithoutRequest(socket, remoteAddress),
    };
  }

  /** Returns the reason to reject a dialed server because of its name or revocation, or undefined. */
  serverIdentityError(socket: TLSSocket, handshake = this.cachedClientOptions): string | undefined {
    if (this.settings.selfSigned) return undefined;

    const rejection = peerIdentityError(socket, this.settings, this.#material.revoked);
    return rejection ?? this.settings.connections?.admit(socket, handshake.ca);
  }

  rejected(cause: Error | string, socket: TLSSocket | undefined, remoteAddress: string): void {
    const message = `rejected connection on ${this.settings.side} endpoint`;
    const authorizationError = (socket as { authorizationError?: unknown } | undefined)?.authorizationError;
    const error =
      typeof cause === "string"
        ? { text: cause, isHangUp: false }
        : handshakeErrorOf(cause, authorizationError);
    const fields = logFieldsOf(socket, remoteAddress);
    if (error.isHangUp) this.#logDisconnect(fields);
    else this.#logger.warn(message, { ...fields, error: error.text });
  }

  closedWithoutRequest(socket: TLSSocket, remoteAddress: string): void {
    this.#logDisconnect(logFieldsOf(socket, remoteAddress));
  }

  /**
   * Logs a disconnect before the first request. On the client port this is routine for load balancers and
   * scanners. Only members dial the peer port, so there it is a warning.
   */
  #logDisconnect(fields: LogFields): void {
    const message = `rejected connection on ${this.settings.side} endpoint`;
    const nowMs = performance.now();
    if (
      this.settings.side === "client" ||
      nowMs - this.#lastDisconnectWarningMs < disconnectWarningIntervalMs
    ) {
      this.#logger.debug(message, { ...fields, error: "EOF" });
      return;
    }
    this.#lastDisconnectWarningMs = nowMs;
    this.#logger.warn(message, { ...fields, error: earlyDisconnectMessage });
  }
}

const logFieldsOf = (socket: TLSSocket | undefined, remoteAddress: string): LogFields => ({
  "remote-addr": remoteAddress,
  "server-name": serverNameOf(socket),
  ...namesIn(socket),
});

function serverNameOf(socket: TLSSocket | undefined): string {
  const name = (socket as { servername?: unknown } | undefined)?.servername;
  return typeof name === "string" ? name : "";
}

function namesIn(socket: TLSSocket | undefined): LogFields {
  try {
    const certificate = socket && peerCertificate(socket);
    if (certificate === undefined) return {};
    const { dns, ips } = alternativeNamesOf(certificate);
    return { subject: formatName(certificate.subject), "ip-addresses": ips, "dns-names": dns };
  } catch {
    // A closed socket no longer reports its certificate.
    return {};
  }
}

/**
 * Returns a value that changes however a file is replaced: by overwriting, renaming, or retargeting a
 * symlink.
 */
async function fingerprintOf(settings: TlsSettings): Promise<string> {
  const parts: unknown[] = [settings.issueVersion?.()];
  // One call at a time, so that a share that hangs occupies only one thread.
  for (const path of filesOf(settings)) {
    try {
      const { dev, ino, size, mtimeNs, ctimeNs } = await stat(path, { bigint: true });
      parts.push([dev, ino, size, mtimeNs, ctimeNs].join(":"));
    } catch (cause) {
      parts.push((cause as { code?: string }).code);
    }
  }
  return parts.join(" ");
}
