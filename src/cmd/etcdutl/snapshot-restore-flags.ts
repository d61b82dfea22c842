/**
 * Flags of the restore commands. They are defined separately so that help can be printed without loading the
 * commands.
 */

import { text } from "../flags/define-flag.ts";
import type { Flag } from "../flags/flags.ts";

export const defaultClusterToken = "etcd-cluster";

/** Flags that specify the output directory, the member and its cluster. */
export const newMemberFlags: readonly Flag[] = [
  text("data-dir", "Path to the output data directory"),
  text("wal-dir", "Path to the WAL directory (use --data-dir if none given)"),
  text(
    "initial-cluster",
    "Initial cluster configuration for restore bootstrap",
    "default=http://localhost:2380",
  ),
  text(
    "initial-cluster-token",
    "Initial cluster token for the etcd cluster during restore bootstrap",
    defaultClusterToken,
  ),
  text(
    "initial-advertise-peer-urls",
    "List of this member's peer URLs to advertise to the rest of the cluster",
    "http://localhost:2380",
  ),
  text("name", "Human-readable name for this member", "default"),
];

const destinationFlags: readonly Flag[] = [
  text(
    "config-file",
    "The member's configuration file. Supplies the name, peer URLs, initial cluster and token, the data and WAL directories, and the shared log; flags override it",
  ),
  ...newMemberFlags,
  text(
    "shared-log",
    "Create a shared log at this postgres:// URL instead of a data directory. Needs space for a copy of the data in TMPDIR",
  ),
  text("shared-log-password-file", "File that contains the password for --shared-log"),
];

/** Flags of `etcdutl snapshot restore`. */
export const restoreFlags: readonly Flag[] = [
  ...destinationFlags,
  {
    name: "skip-hash-check",
    kind: "bool",
    default: false,
    usage: "Ignore snapshot integrity hash value (required if copied from data directory)",
  },
  {
    name: "initial-memory-map-size",
    kind: "uint",
    unit: "bytes",
    default: 10_737_418_240n,
    usage:
      "Initial memory map size of the database in bytes. It uses the default value if not defined or defined to 0",
  },
  {
    name: "bump-revision",
    kind: "uint",
    default: 0n,
    usage: "How much to increase the latest revision after restore",
  },
  {
    name: "mark-compacted",
    kind: "bool",
    default: false,
    usage:
      "Mark the latest revision after restore as the point of scheduled compaction (required if --bump-revision > 0, disallowed otherwise)",
  },
];

export const fromFlag: Flag = {
  ...text("from", "Required. The backup target: a directory, or s3://bucket/prefix"),
  isRequired: true,
};

/** Flags of the commands that read a backup. */
export const keyFlags: readonly Flag[] = [
  text("key-file", "File with the keys of an encrypted backup (the server's --backup-key-file)"),
  {
    name: "allow-plaintext",
    kind: "bool",
    default: false,
    usage: "With a key file, also accept timelines that are not encrypted, and therefore not authenticated",
  },
];

/** Flags that select a recovery point. */
const recoveryPointFlags: readonly Flag[] = [
  text("from", "The backup target: a directory, or s3://bucket/prefix (default: backup-to in --config-file)"),
  ...keyFlags,
  {
    name: "to-revision",
    kind: "uint",
    default: 0n,
    usage: "Restore up to and including this revision (default: the latest)",
  },
  text(
    "to-time",
    'Restore to this point in time: a timestamp ("2026-12-23T14:05:00Z"; local time without the Z) or a duration ago (10m)',
  ),
  text(
    "timeline",
    "Restore this timeline and its ancestors. Required if several histories contain the recovery point",
  ),
];

/** Flags of `etclite utl drill`. */
export const drillFlags: readonly Flag[] = [
  ...recoveryPointFlags,
  {
    name: "all",
    kind: "bool",
    default: false,
    usage: "First read every file in the target, and fail if any recovery point cannot be restored",
  },
  text(
    "config-file",
    "A member's configuration file. Supplies the target and the key file, and the settings of an automatic restore",
  ),
  text(
    "temp-dir",
    "Where to create the temporary directory (default: TMPDIR or /var/tmp, whichever is on a disk with enough space)",
  ),
];

/** Flags of `etclite utl restore`. */
export const backupRestoreFlags: readonly Flag[] = [
  ...recoveryPointFlags,
  {
    name: "keep-revisions",
    kind: "bool",
    default: false,
    usage:
      "Continue from the restored revision and keep the older history, instead of bumping the revision. Watch clients may miss changes",
  },
  {
    name: "replace",
    kind: "bool",
    default: false,
    usage: "If the data directory has data, move that into lost-<time> once the restored data is complete",
  },
  ...destinationFlags,
];
