/** Opens the configured backup target. The S3 code is loaded on demand. */
import { DirectoryTarget } from "./directory-target.ts";
import { EncryptedTarget } from "./encrypted-target.ts";
import { readKeys } from "./keys.ts";
import { parseS3Location } from "./s3-location.ts";
import type { BackupTarget, S3Options } from "./target.ts";

/**
 * Opens a directory or `s3://bucket/prefix`, without accessing it yet.
 * An empty `keyFile` disables encryption. For `allowPlaintext`, see `EncryptedTarget`.
 * @throws Error if `location`, the key file, or the S3 settings in the environment or ~/.aws are invalid.
 */
export async function openTarget(
  location: string,
  keyFile = "",
  allowPlaintext = false,
  s3: S3Options = {},
): Promise<EncryptedTarget> {
  const keys = keyFile === "" ? undefined : await readKeys(keyFile);
  return new EncryptedTarget(await openLocation(location, s3), keys, allowPlaintext);
}

async function openLocation(location: string, s3: S3Options): Promise<BackupTarget> {
  if (targetKindOf(location) === "directory") return new DirectoryTarget(location);
  const { openS3Target } = await import("./s3/open-s3-target.ts");
  return openS3Target(location, s3);
}

/** @throws Error for a `location` that `openTarget` rejects on every host. */
export function checkLocation(location: string): void {
  if (targetKindOf(location) === "s3") parseS3Location(location);
}

/** @throws Error if `location` is neither kind, or contains credentials. */
export function targetKindOf(location: string): "directory" | "s3" {
  // The target's name appears in logs and error messages.
  if (/^(?:s3:\/*|[a-z][a-z0-9+.-]+:\/\/)(?:[^/:]*:[^@]*@|[^?]*\?)/i.test(location)) {
    throw new Error(
      "a backup URL must not contain credentials or a query: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    );
  }
  const scheme = /^([a-z][a-z0-9+.-]+):\/\//i.exec(location)?.[1]?.toLowerCase();
  // "s3:/bucket" is a typo. Treating it as a directory would put the backup on the disk being backed up.
  const isDir = scheme === undefined && location !== "" && !/^s3:/i.test(location);
  if (isDir) return "directory";
  if (scheme === "s3") return "s3";
  throw new Error(`invalid backup target "${location}": expected a directory or s3://bucket/prefix`);
}
