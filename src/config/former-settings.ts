/**
 * Settings that etclite itself has dropped. No configuration of etcd contains them, and an operator who set
 * one relies on its effect, so each stops the start: as a flag, a variable, a YAML key or a field of an
 * embedded server. The flags that etcd has dropped are in removed-flags.ts.
 */

/** What to do instead, by flag name. */
export const formerSettings: Readonly<Record<string, string>> = {
  "backup-on-empty":
    'set "recovery" to automatic (for restore), manual (for wait) or off (for ignore); it also applies to corrupt data',
  "replace-corrupt-data":
    'set "recovery" to manual (for false), which also prevents an automatic restore, or remove the setting (for true)',
  "storage-cache-bytes": 'remove the setting, because "memory-limit" sizes all caches',
  "storage-overlay-bytes": 'remove the setting, because "memory-limit" sizes all buffers',
};

/** The same for `backup-on-empty`, `BACKUP_ON_EMPTY` and `backupOnEmpty`. */
const lettersOf = (name: string): string => name.toLowerCase().replace(/[-_]/g, "");

/**
 * Returns the error message for a former setting, and undefined for any other name.
 * @param name The flag, key or field, or the variable without its prefix.
 * @param written How the message refers to it.
 */
export function formerSettingMessage(name: string, written: string): string | undefined {
  const flag = Object.keys(formerSettings).find((former) => lettersOf(former) === lettersOf(name));
  return flag && `${written} no longer exists: ${formerSettings[flag]}`;
}
