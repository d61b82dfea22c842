/**
 * An encrypted backup holds an auth-off marker while its cluster has authentication disabled. An automatic
 * restore starts no server without authentication unless it finds one, so deleting the files after
 * `auth enable` does not open the data. See DESIGN.md.
 */
import { BackupKeyError, tryRead, UnreadableFileError } from "./read-files.ts";
import { type BackupTarget, createText, namesWith } from "./target.ts";

export const authOffMarkerPrefix = "authentication-off-";
/** No other encrypted file starts with this text, so none can be renamed to an auth-off marker. */
const text = "This backup may be restored without authentication.\n";

/** Returns the error if the target denies the read. A marker that no given key opens is invalid. */
async function validate(target: BackupTarget, name: string): Promise<boolean | UnreadableFileError> {
  const read = async () => {
    let found = "";
    for await (const chunk of target.read(name)) {
      found += new TextDecoder().decode(chunk);
      if (found.length > text.length) break;
    }
    return found;
  };

  const result = await tryRead(target, read);
  const isUnknown = result instanceof UnreadableFileError && !(result instanceof BackupKeyError);
  return isUnknown ? result : result === text;
}

/**
 * `target` must decrypt, and reject plaintext.
 * @throws UnreadableFileError if only a marker that cannot be read may be valid.
 */
export async function hasAuthOffMarker(target: BackupTarget): Promise<boolean> {
  let unreadable: UnreadableFileError | undefined;
  for (const name of await namesWith(target, authOffMarkerPrefix)) {
    const result = await validate(target, name);
    if (result === true) return true;
    if (result !== false) unreadable ??= result;
  }

  if (unreadable !== undefined) throw unreadable;
  return false;
}

/** Creates the auth-off marker for the current key, or replaces a corrupt or unreadable one. */
export async function createAuthOffMarker(target: BackupTarget, keyId: string): Promise<void> {
  const name = authOffMarkerPrefix + keyId;
  if (await target.has(name)) {
    if ((await validate(target, name)) === true) return;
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
