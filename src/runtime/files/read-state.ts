/** The reader of every small file that decides a start. */
import { type Disk, readFile } from "../../lib/disk.ts";
import { decodeState, rejectUnknownState } from "../../lib/state-file.ts";
import { isFileSystemCorrupt } from "../../lib/system-error.ts";
import { confirmRead } from "../disk/confirm-read.ts";
import { isMissing } from "./exists.ts";

/** `value` is undefined if the file is missing or corrupt. */
export interface StoredState<T> {
  readonly value?: T | undefined;
  readonly isCorrupt: boolean;
}

/**
 * A file counts as corrupt only after a second read, or if it stays unreadable.
 * @throws the system's error, except ENOENT, ENOTDIR and EIO, or UnknownFormatError.
 */
export function readState<T>(
  disk: Disk,
  path: string,
  decode: (text: string) => T | undefined = decodeState,
): Promise<StoredState<T>> {
  const read = async () => {
    const text = new TextDecoder().decode(await readFile(disk, path));
    rejectUnknownState(text, path);

    const value = decode(text);
    return { value, isCorrupt: value === undefined };
  };
  const codeOf = (error: unknown) => (error as NodeJS.ErrnoException).code ?? "";
  return confirmRead(read, {
    dropCaches: () => disk.dropCache?.(path),
    findingOf: ({ isCorrupt }) => (isCorrupt ? "corrupt" : undefined),
    isFinal: (error) => codeOf(error) !== "EIO",
  }).catch((error: unknown) => {
    if (isMissing(error)) return { isCorrupt: false };
    if (codeOf(error) === "EIO") return { isCorrupt: true };
    throw error;
  });
}

/**
 * Like `readState`, for a file that a member can serve without. It also resolves with undefined if the file
 * is another user's or has a corrupt inode, because that error would end every start.
 * @throws the system's other errors, or UnknownFormatError.
 */
export async function readOptionalState<T>(
  disk: Disk,
  path: string,
  decode?: (text: string) => T | undefined,
): Promise<T | undefined> {
  try {
    const { value } = await readState(disk, path, decode);
    return value;
  } catch (caught) {
    const error = caught as NodeJS.ErrnoException;
    if (error.code === "EACCES" || isFileSystemCorrupt(error)) return undefined;
    throw error;
  }
}
