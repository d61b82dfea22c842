/** Client certificates from a cluster secret. */
import type { X509Certificate } from "node:crypto";
import { type IsRetired, issueFromSecret, issuerSecretIdOf } from "./cluster-secret.ts";

/** Only a holder of the secret can sign this name, and no command writes such a certificate to a file. */
const ctlName = { CN: "root", O: "etclite ctl" } as const;

/**
 * Issues the certificate with which a command connects as root. Members accept it although it is not in their
 * list.
 * @throws Error as `issueFromSecret` does.
 */
export const issueForCtl = (secretFile: string, isRetired?: IsRetired) =>
  issueFromSecret(secretFile, "client", { name: ctlName, usages: ["clientAuth"] }, isRetired);

export function isForCtl({ subject }: X509Certificate): boolean {
  const attributes = (subject ?? "").split("\n");
  return attributes.includes(`CN=${ctlName.CN}`) && attributes.includes(`O=${ctlName.O}`);
}

/** In the form of the cluster's list. */
export const serialOf = ({ serialNumber }: X509Certificate): string => serialNumber.toLowerCase();

/**
 * Returns the certificate as Admin.AddCertificate takes it. The signature is not verified: a handshake does
 * that.
 * @throws Error if it is not a user's certificate from a cluster secret.
 */
export function listEntryOf(certificate: X509Certificate) {
  const [, user] = /^CN=(.+)$/.exec(certificate.subject) ?? [];
  const secretId = issuerSecretIdOf(certificate);
  if (user === undefined || secretId === undefined || certificate.ca)
    throw new Error("expected a user's certificate from a cluster secret");

  const expiresMs = BigInt(Date.parse(certificate.validTo));
  return { serial: serialOf(certificate), user, secret_id: secretId, expires_ms: expiresMs };
}
