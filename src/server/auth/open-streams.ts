/**
 * Tracks this member's long-running calls by user, so that a permission change rechecks only the calls that
 * it affects.
 */
import type { AuthState } from "../../state/auth/auth-state.ts";

interface UserStreams {
  /**
   * The auth state from which the user's permissions derive. Rows are immutable, so they are compared by
   * identity.
   */
  grants: readonly unknown[];
  readonly rechecks: Set<() => void>;
}

export class OpenStreams {
  readonly #state: AuthState;
  /** `undefined` is the key of the streams that were opened while authentication was disabled. */
  readonly #byUser = new Map<string | undefined, UserStreams>();

  constructor(state: AuthState) {
    this.#state = state;
  }

  /**
   * Calls `recheck` whenever the permissions of `username` may have changed. Returns the function that
   * unregisters it.
   */
  add(username: string | undefined, recheck: () => void): () => void {
    const streams = this.#byUser.get(username) ?? { grants: this.#grantsOf(username), rechecks: new Set() };
    this.#byUser.set(username, streams);
    streams.rechecks.add(recheck);
    return () => {
      if (streams.rechecks.delete(recheck) && streams.rechecks.size === 0) this.#byUser.delete(username);
    };
  }

  /**
   * Runs synchronously after a change of the auth store, so no later entry is applied before the streams are
   * checked.
   */
  recheck(): void {
    for (const [username, streams] of [...this.#byUser]) {
      const before = streams.grants;
      const grants = this.#grantsOf(username);
      streams.grants = grants;
      const isSame = grants.length === before.length && grants.every((row, at) => row === before[at]);
      if (!isSame && this.#state.enabled) for (const recheck of [...streams.rechecks]) recheck();
    }
  }

  /** Checks every stream, whether or not its user has changed. */
  recheckAll(): void {
    const rechecks = [...this.#byUser.values()].flatMap((streams) => [...streams.rechecks]);
    if (this.#state.enabled) for (const recheck of rechecks) recheck();
  }

  #grantsOf(username: string | undefined): unknown[] {
    const state = this.#state;
    const user = username === undefined ? undefined : state.user(username);
    return [state.enabled, user, ...(user?.roles ?? []).map((role) => state.role(role))];
  }
}
