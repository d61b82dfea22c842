/**
 * The credentials that an evicted host's configuration gives it, and that a new cluster secret does not
 * replace.
 */
import type { HostConfig } from "../etcdctl/host-config.ts";

export interface StolenCredential {
  /** An instruction that names the setting. It never has the credential itself. */
  readonly remedy: string;
  /** Whether the host would remain root with it. */
  readonly grantsRoot: boolean;
}

/** Assumes that the evicted host had this host's settings. */
export function stolenCredentials({ settings }: HostConfig): StolenCredential[] {
  const found: StolenCredential[] = [];
  const addIf = (setting: unknown, grantsRoot: boolean, remedy: string) => {
    if (setting) found.push({ remedy, grantsRoot });
  };

  const authToken = String(settings["auth-token"] ?? "");
  const [kind = ""] = authToken.split(",");
  const isPreshared = !["", "simple", "jwt"].includes(kind);
  // A public key alone verifies the tokens of an issuer elsewhere.
  const hasSigningKey = kind === "jwt" && /,priv-key=/.test(authToken);

  const elsewhere = "on every remaining host, or remove that setting and restart their members";
  addIf(hasSigningKey, true, `Replace the signing key of auth-token ${elsewhere}.`);
  addIf(isPreshared, true, `Replace the pre-shared token of auth-token ${elsewhere}.`);
  addIf(
    settings["root-password-file"],
    true,
    'Change the password in root-password-file on every remaining host, and set it with "etclite ctl user passwd root".',
  );
  addIf(
    settings["shared-log"],
    true,
    "Change the database password of shared-log, and end the evicted host's sessions.",
  );
  addIf(settings["witness"], false, "Replace the witness's credentials, if you have not yet.");
  addIf(settings["backup-to"], false, "Replace the backup target's credentials, and the backup key.");
  addIf(
    settings["discovery-password"] || settings["discovery-key"],
    false,
    "Replace the discovery service's credentials.",
  );
  return found;
}
