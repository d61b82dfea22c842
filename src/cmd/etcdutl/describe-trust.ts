/** Describes what a restore does to the certificates and the secret of a cluster with a cluster secret. */

import { printable } from "../../lib/printable.ts";
import { readHostTrust } from "../../server/trust/trust-record.ts";
import { type KnownCertificate, TrustState } from "../../state/auth/trust-state.ts";

const usersMax = 20;

/**
 * Returns the lines to print after the restore of a snapshot file; none for a cluster that shows no sign of a
 * cluster secret.
 * @param restored The certificates that the snapshot lists.
 * @param secretFile `cluster-secret-file` of the configuration file; empty if there is none.
 */
export async function describeRestoredTrust(
  restored: readonly KnownCertificate[],
  secretFile: string,
): Promise<string[]> {
  if (restored.length === 0 && secretFile === "") return [];

  // The member reports an unusable secret file when it starts.
  const recorded = await readHostTrust(secretFile).catch(() => new TrustState());
  const revoked = restored.filter((certificate) => recorded.isRevoked(certificate));
  const isConfirmed = ({ serial }: KnownCertificate) => recorded.certificate(serial)?.status === "valid";
  const unknown = restored.filter(
    (certificate) => !revoked.includes(certificate) && !isConfirmed(certificate),
  );

  const serials = new Set(restored.map(({ serial }) => serial));
  const later = recorded.certificates().filter(({ serial }) => !serials.has(serial));

  const lines: string[] = [];
  if (revoked.length > 0)
    lines.push(`Certificates that stay revoked, by this host's record: ${usersOf(revoked)}.`);
  if (later.length > 0)
    lines.push(`Later certificates that stay valid, by this host's record: ${usersOf(later)}.`);
  if (unknown.length > 0) {
    lines.push(
      `Certificates that work again even if they were revoked after the snapshot, unless another host or the backup knows that: ${usersOf(unknown)}.`,
    );
  }
  return [
    ...lines,
    "Users and passwords are those of the snapshot. So is whatever no host or backup has a record of: a later certificate is rejected, " +
      "and a cluster secret that was retired later works again on a host that still has it.",
    "After the start, review `etclite ctl status` and `etclite ctl cert list`.",
  ];
}

function usersOf(certificates: readonly KnownCertificate[]): string {
  const users = [...new Set(certificates.map(({ user }) => printable(user)))].sort();
  const rest = users.length > usersMax ? ` and ${users.length - usersMax} more users` : "";
  return `${certificates.length} of ${users.slice(0, usersMax).join(", ")}${rest}`;
}
