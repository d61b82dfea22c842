/** The target that a user named. What S3 needs is loaded when a bucket is asked for. */
import { DirectoryTarget } from "./directory-target.ts";
import type { BackupTarget } from "./target.ts";

/**
 * `place` is a folder, or `s3://bucket/prefix`. Nothing is read or written yet. Rejects with an Error that says what is wrong
 * with `place` or, for S3, with the settings in the environment and in ~/.aws.
 */
export async function openTarget(place: string): Promise<BackupTarget> {
  // The target's name appears in logs and error messages.
  if (/^[a-z][a-z0-9+.-]+:\/\/[^/@]*:[^@]*@/i.test(place)) {
    throw new Error(
      "a backup URL must not contain credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    );
  }
  const scheme = /^([a-z][a-z0-9+.-]+):\/\//i.exec(place)?.[1]?.toLowerCase();
  // "s3:/bucket" is a slip, and would be a folder on the disk that is to be backed up.
  const isDir = scheme === undefined && place !== "" && !/^s3:/i.test(place);
  if (isDir) return new DirectoryTarget(place);
  if (scheme === "s3") {
    const { openS3Target } = await import("./s3/open-s3-target.ts");
    return openS3Target(place);
  }
  throw new Error(`"${place}" is no place for backups: a folder or s3://bucket/prefix was expected`);
}
