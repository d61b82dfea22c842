/** A job for a password hashing thread, which runs one job at a time. */
export type PasswordWork =
  | { readonly kind: "hash"; readonly password: string; readonly cost: number }
  | { readonly kind: "match"; readonly password: string; readonly hash: string };

export interface PasswordThread {
  /**
   * Resolves to the hash, or to whether the password matches. Rejects if the thread has exited, after which
   * it cannot be reused.
   */
  run(work: PasswordWork): Promise<string | boolean>;
  /** Terminates the thread, even during a job. */
  end(): void;
}
