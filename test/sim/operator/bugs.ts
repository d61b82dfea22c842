/** The rules that a test can remove from the simulation of the operator's commands. */
export type OperatorBug =
  | "the host's record is not read"
  | "the backup's record is not read"
  | "a record is not passed on"
  | "a retired secret vouches for a record"
  | "an eviction goes by name alone"
  | "a lagging member appends at once"
  | "a restore keeps the term";
