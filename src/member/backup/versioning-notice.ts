/** Tells the operator that a versioned bucket keeps what retention deletes. */
import type { Logger } from "../../lib/logger.ts";

const action =
  "add a lifecycle rule with NoncurrentVersionExpiration and ExpiredObjectDeleteMarker, unless the bucket has one. " +
  "No rule may expire current files; see docs/operations/backup.md";

export class VersioningNotice {
  readonly #location: string;
  readonly #logger: Logger;
  #keepsDeletedFiles = false;

  constructor(location: string, logger: Logger) {
    this.#location = location;
    this.#logger = logger;
  }

  update(keepsDeletedFiles: boolean): void {
    const isNews = keepsDeletedFiles && !this.#keepsDeletedFiles;
    this.#keepsDeletedFiles = keepsDeletedFiles;
    if (!isNews) return;

    const fields = { target: this.#location, action };
    this.#logger.warn("the backup's bucket is versioned, so deleting old backups frees no space", fields);
  }

  get notices(): string[] {
    if (!this.#keepsDeletedFiles) return [];
    return [
      `the bucket of ${this.#location} is versioned, so deleting old backups frees no space: ${action}`,
    ];
  }
}
