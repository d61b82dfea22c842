/** The values with which own-settings.test.ts tries each setting. `@` stands for a temporary directory. */

export interface Mistake {
  readonly value: string;
  /** Replaces the `needs` of the setting. */
  readonly needs?: Readonly<Record<string, string>>;
  /** Set if only a running member can find it, or if it leaves nothing at stake. */
  readonly mayStart?: true;
}

export interface Rows {
  /** Differs from the default. */
  readonly valid: string;
  readonly mistakes: readonly (string | Mistake)[];
  /** Whether a member without data must not start while it ignores the setting. */
  readonly protects: boolean;
  /** The settings without which it has no meaning, by flag. */
  readonly needs?: Readonly<Record<string, string>>;
  /** Set if a start needs PostgreSQL. The suite postgres shows the effect. */
  readonly needsDatabase?: true;
}

const backup = { "backup-to": "@/backup" };
const audit = { "audit-log": "@/audit.log" };
const sharedLog = "postgres://etclite@OTHER/etclite";
const witness = { witness: "http://OTHER/witness" };
const tlsWitness = { witness: "https://OTHER/witness" };
const clientTls = {
  "listen-metrics-urls": "https://127.0.0.1:0",
  "cert-file": "@/server.crt",
  "key-file": "@/server.key",
  "trusted-ca-file": "@/ca.crt",
};
const peerTls = { "peer-cert-file": "@/server.crt", "peer-key-file": "@/server.key" };

const badPaths = ["~/etclite", "$HOME/etclite", '"@/quoted"', "user@host:/srv"];
const badFiles = ["@/missing", "~/file", "@"];

const tuningSwitch = (valid: string): Rows => ({ valid, mistakes: ["maybe"], protects: false });
const ofBackup = (valid: string, ...mistakes: string[]): Rows => ({
  valid,
  mistakes: [...mistakes, ...mistakes.map((value) => ({ value, needs: {}, mayStart: true as const }))],
  protects: true,
  needs: backup,
});
const ofAuditLog = (valid: string): Rows => ({
  valid,
  mistakes: ["-1", "many"],
  protects: true,
  needs: audit,
});

/** By flag. `OTHER` stands for the address of another store, which the test runs. */
export const rowsByFlag: Readonly<Record<string, Rows>> = {
  "enable-console": tuningSwitch("false"),
  "storage-backend": { valid: "memory", mistakes: ["bbolt"], protects: false },
  "memory-limit": { valid: "256MiB", mistakes: ["512m", "512"], protects: false },
  "seed-file": { valid: "@/seed.yml", mistakes: [...badFiles, "@/password"], protects: true },
  "auto-compaction-near-quota": tuningSwitch("true"),

  "backup-to": {
    valid: "@/backup",
    mistakes: [
      ...badPaths,
      "gs://bucket/a",
      "s3://",
      "s3:/bucket",
      { value: "@/password/below", mayStart: true },
    ],
    protects: true,
  },
  "backup-key-file": {
    valid: "@/backup.key",
    mistakes: [...badFiles, "@/password"],
    protects: true,
    needs: backup,
  },
  recovery: {
    valid: "manual",
    mistakes: ["auto", "true", { value: "auto", needs: {} }],
    protects: true,
    needs: backup,
  },
  "backup-delay": ofBackup("1m", "60", "-1s", "soon"),
  "backup-snapshot-interval": ofBackup("12h", "12", "0s", "daily"),
  "backup-retention": ofBackup("30d", "30", "1.5", "-1", "30 days"),
  "backup-keep": ofBackup("5", "-1", "5d"),
  "backup-backlog-bytes": ofBackup("1GiB", "1g", "-1"),

  "shared-log": {
    valid: sharedLog,
    mistakes: ["mysql://OTHER/a", "true"],
    protects: true,
    needsDatabase: true,
  },
  "shared-log-password-file": {
    valid: "@/password",
    mistakes: [{ value: "@/password", needs: {} }],
    protects: true,
    needs: { "shared-log": sharedLog },
    needsDatabase: true,
  },

  witness: { valid: witness.witness, mistakes: ["OTHER", "http://OTHER", "true"], protects: true },
  "witness-cacert": {
    valid: "@/ca.crt",
    mistakes: [...badFiles, { value: "@/ca.crt", needs: witness }],
    protects: true,
    needs: tlsWitness,
  },
  "witness-cert": {
    valid: "@/server.crt",
    mistakes: badFiles,
    protects: true,
    needs: { ...tlsWitness, "witness-key": "@/server.key" },
  },
  "witness-key": {
    valid: "@/server.key",
    mistakes: badFiles,
    protects: true,
    needs: { ...tlsWitness, "witness-cert": "@/server.crt" },
  },
  "witness-user": {
    valid: "pair",
    mistakes: [{ value: "pair", needs: witness }],
    protects: true,
    needs: { ...witness, "witness-password-file": "@/password" },
  },
  "witness-password-file": {
    valid: "@/password",
    mistakes: badFiles,
    protects: true,
    needs: { ...witness, "witness-user": "pair" },
  },

  "cluster-secret-file": { valid: "@/secret", mistakes: [...badFiles, "@/password"], protects: true },
  "client-cert-allowed-cn": {
    valid: "app",
    mistakes: [
      { value: "app", needs: { ...clientTls, "client-cert-allowed-hostname": "app" } },
      { value: "app", needs: {}, mayStart: true },
    ],
    protects: true,
    needs: clientTls,
  },
  "client-skip-client-san-verification": tuningSwitch("true"),
  "peer-server-name": {
    valid: "peer.example",
    mistakes: [{ value: "peer.example", needs: {}, mayStart: true }],
    protects: true,
    needs: peerTls,
  },

  "auth-token-persistent": {
    valid: "true",
    mistakes: ["maybe", { value: "true", needs: {} }],
    protects: false,
    needs: { "auth-token": "jwt,sign-method=HS256,priv-key=@/server.key" },
  },
  "enable-authorization": { valid: "true", mistakes: ["maybe"], protects: true },
  "root-password-file": {
    valid: "@/password",
    mistakes: [...badFiles, { value: "@/password", needs: {} }],
    protects: true,
    needs: { "enable-authorization": "true" },
  },

  "audit-log": { valid: "@/audit.log", mistakes: [...badPaths, "@", "@/password/below"], protects: true },
  "audit-log-maxsize": ofAuditLog("5"),
  "audit-log-maxbackup": ofAuditLog("5"),
  "audit-log-maxage": ofAuditLog("5"),
};
