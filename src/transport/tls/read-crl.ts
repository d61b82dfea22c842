/** Certificate revocation lists (CRLs). */
import { loadX509 } from "./load-x509.ts";

export interface RevocationList {
  /** DER-encoded name of the CA that issued the list. */
  readonly issuer: Buffer;
  /** Revoked serial numbers in lower-case hex, without leading zeros. */
  readonly serials: ReadonlySet<string>;
}

/**
 * Parses a CRL in DER or PEM format, and rejects if it is malformed. As in etcd, neither its signature nor
 * its age is checked.
 */
export async function readRevocationList(list: Uint8Array): Promise<RevocationList> {
  const { X509Crl } = await loadX509();
  const text = Buffer.from(list).toString("latin1");
  try {
    const crl = new X509Crl(text.includes("-----BEGIN") ? text : new Uint8Array(list));
    return {
      issuer: Buffer.from(crl.issuerName.toArrayBuffer()),
      serials: new Set(crl.entries.map(({ serialNumber }) => normalizeSerial(serialNumber))),
    };
  } catch (cause) {
    throw new Error("x509: malformed crl (expected a certificate revocation list in DER or PEM format)", {
      cause,
    });
  }
}

export function normalizeSerial(hex: string): string {
  return hex.toLowerCase().replace(/^0+(?=.)/, "");
}
