/**
 * The states that a search must reach, like FoundationDB's code probes. Without them, a change could make a
 * recovery unreachable, and the search would still pass. A state is a message that a member logs, or a fault
 * as `fault: KIND`. `npm run suite -- sim --states` prints all that a search has reached.
 */

export interface RequiredStates {
  /** About one seed in ten, or more, reaches each. `states.test.ts` checks these. */
  readonly common: readonly string[];
  /** At least one seed in 700 reaches each. */
  readonly rare: readonly string[];
}

const snapshotApplied = "applied snapshot";
const diskFull = "disk is full; rejecting requests that add data";
const diskRecovered = "disk space recovered; accepting writes";
const corruptionDetected = "detected corruption in the backend";
const halted = "this member has halted";
const rejoining = "this member cannot use its data, and requests a copy from its peers";
const learnerAdded = "added a member as a learner";
const bumped = "raised the revision, because clients may have seen writes that this data lacks";
const electedByWitness =
  "the witness has elected this member; new writes have one copy until its peer catches up";

export const plain: RequiredStates = {
  common: [snapshotApplied, diskFull, diskRecovered],
  rare: [
    halted,
    corruptionDetected,
    "the error in the backend no longer occurs",
    "fault: crash in a snapshot",
  ],
};

export const auto: RequiredStates = {
  common: [rejoining, learnerAdded, "removing a member that has lost its data", diskFull],
  rare: [
    corruptionDetected,
    "updating the peer URLs of this member",
    "fault: corrupt at a start",
    "fault: deleted directory",
    "fault: crash in a snapshot",
    "fault: crash in a rejoin",
  ],
};

export const lostTails: RequiredStates = {
  common: ["this member has caught up after losing the end of its WAL"],
  rare: ["rewrote the WAL; the corrupt part held nothing that the database lacks", diskFull],
};

export const witness: RequiredStates = {
  common: [electedByWitness, "the witness does not elect this member"],
  rare: ["replacing the witness, whose record is missing or invalid", snapshotApplied, diskFull],
};

export const autoWitness: RequiredStates = {
  common: [electedByWitness],
  rare: [learnerAdded, diskFull],
};

export const healing: RequiredStates = {
  common: [
    corruptionDetected,
    halted,
    bumped,
    "this member cannot use its data, and tries to repair or restore it",
    "repaired the database",
    "cannot repair the database",
    "found no database that this member's WAL continues",
    "starting without a comparison with the backup",
  ],
  rare: [
    "waiting for an operator",
    "checking the database for a member that has lost its own",
    "checking the database, because it is about to replace the WAL",
    "restoring the backup",
    "waiting to restore the backup",
    "keeping this data although the backup has other writes",
    "this member has accepted writes although the backup has others; both are kept",
  ],
};

export const oneFault: RequiredStates = {
  common: [
    "dropped the corrupt tail of the WAL",
    "repaired the database",
    "fault: lost end",
    "fault: hole",
    "fault: garbage",
  ],
  rare: [
    corruptionDetected,
    halted,
    learnerAdded,
    "this member has caught up after losing the end of its WAL",
    "checking the database for a member that has lost its own",
    "fault: lost disk",
    "fault: stale page",
  ],
};

export const sharedLog: RequiredStates = {
  common: [
    "loading snapshot from the shared log",
    "the shared log is available again",
    "raised and compacted the revision, because the shared log was restored or has lost writes",
  ],
  rare: [
    "appending again the entries that the shared log has lost",
    "the log has moved in the database; waiting for a member that can confirm the end of the log",
  ],
};

export const operator: RequiredStates = {
  common: ["completed the eviction", "merged changes of certificates and cluster secrets", bumped],
  rare: ["forcing restart member"],
};
