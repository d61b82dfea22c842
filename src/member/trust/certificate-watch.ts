/**
 * Reports certificate expiry as a metric, and logs a warning at startup and daily during the last 30 days.
 * The files are reloaded, so renewing a certificate stops the warnings.
 */

import type { X509Certificate } from "node:crypto";
import type { Clock, Timer } from "../../lib/clock.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Labels, Metrics } from "../../lib/metrics.ts";
import { dayMs } from "../../lib/scales.ts";
import { readPem } from "../../runtime/files/read-user-file.ts";
import { formatName } from "../../transport/tls/certificate-names.ts";
import { certificatesIn } from "../../transport/tls/read-pem.ts";
import type { TlsIdentity } from "../../transport/tls/tls-identity.ts";

const warnDays = 30;
export const expiryWarningMs = warnDays * dayMs;
/** Interval between checks for changed certificate files. */
const pollIntervalMs = 60_000;
/** A CA bundle may contain all of a system's CAs, so only those that expire first are reported. */
const caCertificatesMax = 10;

interface CertificateExpiry {
  readonly labels: Labels;
  readonly expiryMs: number;
}

export interface CertificateWatchOptions {
  readonly identities: readonly TlsIdentity[];
  /** Why the certificates do not match the advertised URLs. */
  readonly nameErrors?: () => string[];
  /** `--witness-cert`. It is first checked after one poll interval. */
  readonly witnessCertFile?: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: Metrics;
}

export class CertificateWatch {
  readonly #options: CertificateWatchOptions;
  #certificates: readonly CertificateExpiry[] = [];
  /** Monotonic time of the last warning, keyed by the certificate's labels. */
  #warnedMs = new Map<string, number>();
  #witnessCertificates: readonly CertificateExpiry[] = [];
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(options: CertificateWatchOptions) {
    this.#options = options;
    const { clock, metrics } = options;
    this.#check();
    for (const identity of options.identities) identity.onChange(() => this.#check());
    if (options.identities.length === 0 && !options.witnessCertFile) return;
    metrics.collected(
      "gauge",
      "etclite_certificate_days_left",
      "Days until a TLS certificate or CA certificate in use expires.",
      () => this.#certificates.map(({ labels, expiryMs }) => [labels, (expiryMs - clock.wallMs()) / dayMs]),
    );
    this.#scheduleCheck();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #scheduleCheck(): void {
    this.#timer = this.#options.clock.after(pollIntervalMs, () => {
      const refreshed = this.#options.identities.map((identity) => identity.refresh());
      Promise.all([...refreshed, this.#readWitnessCertificate()]).then(() => {
        if (this.#isStopped) return;
        this.#check();
        this.#scheduleCheck();
      });
    });
  }

  /** Never rejects. The witness's own check reports a file that is unreadable or invalid. */
  async #readWitnessCertificate(): Promise<void> {
    const file = this.#options.witnessCertFile;
    if (!file) return;
    this.#witnessCertificates = await readPem(file)
      .then((pem) => expiriesInPem({ endpoint: "witness", use: "client", file }, pem))
      .catch(() => this.#witnessCertificates);
  }

  #check(): void {
    const { identities, clock, logger } = this.#options;
    this.#certificates = [...identities.flatMap(expiriesOf), ...this.#witnessCertificates];
    const nowMs = clock.wallMs();
    const warnedMs = new Map<string, number>();
    const texts = this.#options.nameErrors?.() ?? [];
    for (const { labels, expiryMs } of this.#certificates) {
      const daysLeft = Math.floor((expiryMs - nowMs) / dayMs);
      if (daysLeft >= warnDays) continue;
      const text = `the certificate ${labels["subject"]} in ${labels["file"]} ${expiryMs > nowMs ? "expires" : "expired"} on ${new Date(expiryMs).toISOString().slice(0, 10)}`;
      texts.push(text);
      const name = JSON.stringify(labels);
      const lastMs = this.#warnedMs.get(name);
      const isDue = lastMs === undefined || clock.monotonicMs() - lastMs >= dayMs;
      warnedMs.set(name, isDue ? clock.monotonicMs() : lastMs);
      if (!isDue) continue;
      const fields = { ...labels, "not-after": new Date(expiryMs).toISOString(), "days-left": daysLeft };
      if (expiryMs > nowMs) logger.warn("TLS certificate expires soon", fields);
      else logger.error("TLS certificate has expired", fields);
    }
    this.#warnedMs = warnedMs;
    logger.problems?.set({ kind: "certificate", text: [...new Set(texts)].join("; ") || undefined });
  }
}

function expiriesOf({ settings, serverOptions, cachedClientOptions }: TlsIdentity): CertificateExpiry[] {
  const { side, certFile, clientCertFile, trustedCaFile } = settings;
  // Certificates from a cluster secret do not expire.
  if (settings.issue) return [];
  // The host's bundle, which replaces a missing CA file, often has expired CAs.
  const ca = trustedCaFile === "" ? undefined : serverOptions.ca;
  const found = [
    ...expiriesInPem({ endpoint: side, use: "server", file: certFile }, serverOptions.cert),
    // `ca` is an array of the certificates in the CA bundle.
    ...expiriesInPem({ endpoint: side, use: "authority", file: trustedCaFile }, ca)
      .toSorted((a, b) => a.expiryMs - b.expiryMs)
      .slice(0, caCertificatesMax),
  ];
  if (clientCertFile === "" || clientCertFile === certFile) return found;
  return [
    ...found,
    ...expiriesInPem({ endpoint: side, use: "client", file: clientCertFile }, cachedClientOptions.cert),
  ];
}

function expiriesInPem(labels: Labels, pem: unknown): CertificateExpiry[] {
  if (pem === undefined) return [];
  const bySerial = new Map<string, X509Certificate>();
  for (const certificate of certificatesIn([pem].flat().join("\n"))) {
    bySerial.set(`${certificate.subject} ${certificate.serialNumber}`, certificate);
  }
  return [...bySerial.values()].map(({ subject, serialNumber, validTo }) => ({
    labels: { ...labels, subject: formatName(subject), serial: serialNumber },
    expiryMs: Date.parse(validTo),
  }));
}
