/** Finds out whether a versioned bucket keeps deleted files for good. It never deletes a version. */
import {
  GetBucketLifecycleConfigurationCommand,
  type LifecycleRule,
  type S3Client,
} from "@aws-sdk/client-s3";

/** A backup deletes a file every few seconds, and a bucket's rules rarely change. */
const checkIntervalMs = 3_600_000;

interface Location {
  readonly bucket: string;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
}

export class HiddenVersions {
  readonly #client: S3Client;
  readonly #location: Location;
  readonly #report: (keepsDeletedFiles: boolean) => void;
  #dueMs = 0;

  constructor(client: S3Client, location: Location, report: (keepsDeletedFiles: boolean) => void) {
    this.#client = client;
    this.#location = location;
    this.#report = report;
  }

  /** Call when a deletion has left a delete marker. Never rejects. */
  async reportIfDue(): Promise<void> {
    if (performance.now() < this.#dueMs) return;
    this.#dueMs = performance.now() + checkIntervalMs;

    // The permission to read the rules is optional, and a bucket without any responds with an error too.
    const { bucket, prefix } = this.#location;
    const command = new GetBucketLifecycleConfigurationCommand({ Bucket: bucket });
    const response = await this.#client.send(command).catch(() => undefined);

    const hasRule = response?.Rules?.some((rule) => expiresVersions(rule, prefix));
    this.#report(!hasRule);
  }
}

/** Whether `rule` expires every noncurrent version below `prefix`. */
function expiresVersions(rule: LifecycleRule, prefix: string): boolean {
  const { Status, NoncurrentVersionExpiration: expiration, Filter = {} } = rule;
  if (Status !== "Enabled" || expiration === undefined) return false;

  // A backup file has only one version, which such a rule keeps.
  if (expiration.NewerNoncurrentVersions) return false;

  const { Prefix = rule.Prefix ?? "", ...otherConditions } = Filter.And ?? Filter;
  const isNarrowed = Object.values(otherConditions).some((condition) => condition !== undefined);
  return prefix.startsWith(Prefix) && !isNarrowed;
}
