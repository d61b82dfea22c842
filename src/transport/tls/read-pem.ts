import { X509Certificate } from "node:crypto";

const pemCertificate = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g;

/** Returns the PEM blocks of the certificates in `pem`, without parsing them. */
export const certificateBlocksIn = (pem: string): string[] => pem.match(pemCertificate) ?? [];

/**
 * Returns all certificates in PEM text, in order.
 * @throws The runtime's error if a block is not a valid certificate.
 */
export const certificatesIn = (pem: string): X509Certificate[] =>
  certificateBlocksIn(pem).map((block) => new X509Certificate(block));
