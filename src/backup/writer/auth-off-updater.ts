/**
 * Keeps the auth-off marker of an encrypted backup (../auth-off-marker.ts) in step with the cluster's
 * authentication.
 */
import { messageOf } from "../../lib/caught.ts";
import { createAuthOffMarker, removeAuthOffMarkers } from "../auth-off-marker.ts";
import type { BackupDependencies } from "./dependencies.ts";

/** A lifecycle rule may delete the auth-off marker, and a deposed leader may create it. */
const intervalMs = 3_600_000;
const retryMsMin = 1000;

export class AuthOffUpdater {
  /** The auth-off marker is needed and could not be stored, so an automatic restore would wait. */
  isMissing = false;
  readonly #deps: BackupDependencies;
  #wasEnabled: boolean | undefined;
  #dueMs = 0;
  #failures = 0;
  #last: Promise<unknown> = Promise.resolve();

  constructor(deps: BackupDependencies) {
    this.#deps = deps;
  }

  get isDue(): boolean {
    const { keyIds, server, clock } = this.#deps;
    return (
      keyIds.length > 0 && (server.isAuthEnabled !== this.#wasEnabled || clock.monotonicMs() >= this.#dueMs)
    );
  }

  /** Call it when the target may have changed. */
  invalidate(): void {
    this.#dueMs = 0;
  }

  /** Rejects only if the target is unreachable: one that forbids deletions must still get its backup. */
  update(): Promise<void> {
    const result = this.#last.then(() => (this.isDue ? this.#update() : undefined));
    this.#last = result.catch(() => {});
    return result;
  }

  async #update(): Promise<void> {
    const { target, keyIds, server, clock, logger, metrics } = this.#deps;
    const { isAuthEnabled } = server;
    let delayMs = intervalMs;
    try {
      await (isAuthEnabled ? removeAuthOffMarkers(target) : createAuthOffMarker(target, keyIds[0]!));
      this.#failures = 0;
    } catch (error) {
      await target.has("probe");
      delayMs = Math.min(retryMsMin * 2 ** this.#failures++, intervalMs);
      metrics.failures.inc();
      logger.warn("failed to record in the backup whether authentication is enabled", {
        error: messageOf(error),
        action: "allow the server to create and delete that file, or delete it yourself",
      });
    }
    this.isMissing = !isAuthEnabled && this.#failures > 0;
    this.#wasEnabled = isAuthEnabled;
    this.#dueMs = clock.monotonicMs() + delayMs;
  }
}
