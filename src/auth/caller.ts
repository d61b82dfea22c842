/** The identity of a caller, as stored in an entry's header. */
export interface Caller {
  readonly username: string;
  /** The auth revision at which the user was identified; 0 if there is no user. */
  readonly authRevision: number;
}

/** Name of the superuser and of its role. */
export const rootName = "root";
