/**
 * Reports certificate expiry as a metric, and logs a warning at startup and daily during the last 30 days.
 * The files are reloaded, so renewing a certificate stops the warnings.
 */
import type { X509Certificate } from "node:crypto";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Labels, Metrics } from "../../lib/metrics.ts";
import { nameInLine } from "../../transport/tls/certificate-names.ts";
import { certificatesIn } from "../../transport/tls/read-pem.ts";
import type { TlsIdentity } from "../../transport/tls/tls-identity.ts";

const dayMs = 24 * 3_600_000;
const warnDays = 30;
/** Interval between checks for changed certificate files. */
const lookMs = 60_000;
/** A CA bundle may contain all of a system's CAs, so only those that expire first are reported. */
const authoritiesMax = 10;

interface Shown {
  readonly labels: Labels;
  readonly endMs: number;
}

export interface CertificateWatchOptions {
  readonly identities: readonly TlsIdentity[];
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

export class CertificateWatch {
  readonly #options: CertificateWatchOptions;
  #shown: readonly Shown[] = [];
  /** Monotonic time of the last warning, keyed by the certificate's labels. */
  #warnedMs = new Map<string, number>();
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(options: CertificateWatchOptions) {
    this.#options = options;
    const { clock, metrics } = options;
    this.#look();
    if (this.#shown.length === 0) return;
    metrics.collected(
      "gauge",
      "etclite_certificate_days_left",
      "Days until a TLS certificate or CA certificate in use expires.",
      () => this.#shown.map(({ labels, endMs }) => [labels, (endMs - clock.wallMs()) / dayMs]),
    );
    this.#lookLater();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #lookLater(): void {
    this.#timer = this.#options.clock.after(lookMs, () => {
      Promise.all(this.#options.identities.map((identity) => identity.refresh())).then(() => {
        if (this.#isStopped) return;
        this.#look();
        this.#lookLater();
      });
    });
  }

  #look(): void {
    const { identities, clock, logger } = this.#options;
    this.#shown = identities.flatMap(shownBy);
    const nowMs = clock.wallMs();
    const warnedMs = new Map<string, number>();
    for (const { labels, endMs } of this.#shown) {
      const daysLeft = Math.floor((endMs - nowMs) / dayMs);
      if (daysLeft >= warnDays) continue;
      const name = JSON.stringify(labels);
      const lastMs = this.#warnedMs.get(name);
      const isDue = lastMs === undefined || clock.monotonicMs() - lastMs >= dayMs;
      warnedMs.set(name, isDue ? clock.monotonicMs() : lastMs);
      if (!isDue) continue;
      const fields = { ...labels, "not-after": new Date(endMs).toISOString(), "days-left": daysLeft };
      if (endMs > nowMs) logger.warn("TLS certificate expires soon", fields);
      else logger.error("TLS certificate has expired", fields);
    }
    this.#warnedMs = warnedMs;
  }
}

function shownBy({ settings, serverOptions, shownToOthers }: TlsIdentity): Shown[] {
  const { side, certFile, clientCertFile, trustedCaFile } = settings;
  const found = [
    ...shownIn({ endpoint: side, use: "server", file: certFile }, serverOptions.cert),
    // `ca` is an array of the certificates in the CA bundle.
    ...shownIn({ endpoint: side, use: "authority", file: trustedCaFile }, serverOptions.ca)
      .toSorted((a, b) => a.endMs - b.endMs)
      .slice(0, authoritiesMax),
  ];
  if (clientCertFile === "" || clientCertFile === certFile) return found;
  return [...found, ...shownIn({ endpoint: side, use: "client", file: clientCertFile }, shownToOthers.cert)];
}

function shownIn(labels: Labels, pem: unknown): Shown[] {
  if (pem === undefined) return [];
  const bySerial = new Map<string, X509Certificate>();
  for (const certificate of certificatesIn([pem].flat().join("\n"))) {
    bySerial.set(`${certificate.subject} ${certificate.serialNumber}`, certificate);
  }
  return [...bySerial.values()].map(({ subject, serialNumber, validTo }) => ({
    labels: { ...labels, subject: nameInLine(subject), serial: serialNumber },
    endMs: Date.parse(validTo),
  }));
}
