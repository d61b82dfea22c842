/** Reads `--root-password-file`. */

import { type Config, ConfigError } from "../../config/config.ts";
import { UnusableFileError } from "../../lib/unusable-file-error.ts";
import { invisibleIn, secretIn } from "../../lib/user-files.ts";
import { describeAccessError } from "../../runtime/files/access-error.ts";
import { readText } from "../../runtime/files/read-user-file.ts";
import { passwordBytesMax } from "../../server/auth/password-queue.ts";

export interface GivenPassword {
  readonly password: string;
  /**
   * Why root must not get this password: nobody would know it. The file is read at every start, so that stops
   * a member only if it has to create root.
   */
  readonly doubt?: ConfigError;
}

const invalid = (reason: string): ConfigError =>
  new ConfigError(`--root-password-file: ${reason}`, { settings: ["rootPasswordFile"] });

/**
 * Resolves with undefined if the flag is not set.
 * @throws ConfigError if the file is unreadable, or the password is empty or too long.
 */
export async function readRootPassword({
  rootPasswordFile: file,
}: Config): Promise<GivenPassword | undefined> {
  if (file === "") return undefined;

  let password: string;
  try {
    password = secretIn(await readText(file));
  } catch (cause) {
    if (cause instanceof UnusableFileError) return { password: "", doubt: invalid(cause.message) };
    throw invalid(`open ${file}: ${describeAccessError(cause, file)}`);
  }

  if (password === "") throw invalid(`${file} contains no password`);

  const invisible = invisibleIn(password);
  if (invisible) return { password, doubt: invalid(`the password in ${file} ${invisible}: remove that`) };

  if (Buffer.byteLength(password) > passwordBytesMax) {
    throw invalid(`the password in ${file} is longer than ${passwordBytesMax} bytes`);
  }
  return { password };
}
