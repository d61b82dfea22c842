/** Periodic work that an embedded store does at its start, because its process may end before it is due. */
import type { BackupWriter } from "../backup/writer/backup-writer.ts";
import type { EtcdServer } from "../server/etcd-server.ts";
import type { Background } from "./background.ts";

export interface OverdueOptions {
  /**
   * Set only for an embedded store. A start is "resumed" if the store already has clients: in a takeover, and
   * in a restart within the process.
   */
  readonly startKind?: (() => "first" | "resumed") | undefined;
  /** @see BackupRecovery.isKnownToLag */
  readonly isBackupLagging?: (() => boolean) | undefined;
}

interface Components {
  readonly server: EtcdServer;
  readonly background: Pick<Background, "compactNow">;
  readonly backupWriter: Pick<BackupWriter, "catchUp"> | undefined;
}

/** Resolves when the start may complete. Never rejects. */
export async function doOverdueWork(
  { startKind, isBackupLagging }: OverdueOptions,
  { server, background, backupWriter }: Components,
): Promise<void> {
  if (startKind === undefined) return;

  const uploaded = isBackupLagging?.() ? backupWriter?.catchUp() : undefined;

  // Calls are waiting, and watches need the history to resume.
  if (startKind() === "resumed") return;

  void background.compactNow();
  saveRevisionTimes(server);
  await uploaded;
}

/**
 * The WAL has no times, so a replayed revision counts as new. If every run exited before the next write to
 * the database, no revision would ever be older than the retention.
 */
function saveRevisionTimes({ store, machine }: EtcdServer): void {
  const { backend, writer } = machine.storage;
  if (store.revision === backend.position.revision) return;

  // The writer reports its own failure.
  writer.flush().catch(() => {});
}
