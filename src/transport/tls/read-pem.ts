import { X509Certificate } from "node:crypto";

const pemCertificate = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;

/**
 * Returns all certificates in PEM text, in order.
 * @throws The runtime's error if a block is not a valid certificate.
 */
export const certificatesIn = (pem: string): X509Certificate[] =>
  (pem.match(pemCertificate) ?? []).map((block) => new X509Certificate(block));
