/** The identity of a caller, as stored in an entry's header. */
export interface Caller {
  readonly username: string;
  /** The auth revision at which the user was authenticated; 0 if there is no user. */
  readonly authRevision: number;
}

/** The user that a token identifies, and the auth store revision at which that was established. */
export interface TokenIdentity {
  readonly username: string;
  readonly authRevision: number;
}

/** A replicated token grant. Every member derives a simple token from these fields. */
export interface TokenGrant extends TokenIdentity {
  /** The random part of a simple token; empty for stateless (signed) tokens. */
  readonly prefix: string;
  /** Index of the entry that granted the token. */
  readonly index: number;
}

/** Name of the superuser and of its role. */
export const rootName = "root";
