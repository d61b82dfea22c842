/**
 * An encrypted backup holds an auth-off marker while its cluster has authentication disabled. An automatic
 * restore starts no server without authentication unless it finds one, so deleting the files after
 * `auth enable` does not open the data. See DESIGN.md.
 */
import { tryRead } from "./read-files.ts";
import { type BackupTarget, createText, namesWith } from "./target.ts";

export const authOffMarkerPrefix = "authentication-off-";
/** No other encrypted file starts with this text, so none can be renamed to an auth-off marker. */
const text = "This backup may be restored without authentication.\n";

async function isValid(target: BackupTarget, name: string): Promise<boolean> {
  const read = async () => {
    let found = "";
    for await (const chunk of target.read(name)) {
      found += new TextDecoder().decode(chunk);
      if (found.length > text.length) break;
    }
    return found;
  };
  return (await tryRead(target, read)) === text;
}

/** `target` must decrypt, and reject plaintext. */
export async function hasAuthOffMarker(target: BackupTarget): Promise<boolean> {
  for (const name of await namesWith(target, authOffMarkerPrefix))
    if (await isValid(target, name)) return true;
  return false;
}

/** Creates the auth-off marker for the current key, or replaces a corrupt one. */
export async function createAuthOffMarker(target: BackupTarget, keyId: string): Promise<void> {
  const name = authOffMarkerPrefix + keyId;
  if (await target.has(name)) {
    if (await isValid(target, name)) return;
    await target.remove(name);
  }
  await createText(target, name, text);
}

/** Removes the auth-off markers of all keys. */
export async function removeAuthOffMarkers(target: BackupTarget): Promise<void> {
  let failure: unknown;
  for (const name of await namesWith(target, authOffMarkerPrefix)) {
    await target.remove(name).catch((error: unknown) => {
      failure ??= error;
    });
  }
  if (failure !== undefined) throw failure;
}
