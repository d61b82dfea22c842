/**
 * The bounds on the stalls that probe.ts measures. Their *unit* is the CPU time that the main thread of the
 * same member needs for the fixture's 100,000 puts, so a slow host takes longer for both.
 *
 * A serializable get waits only for the event loop, so its bound is the same for all cases.
 */

/** With ample memory and one call at a time. This is a fifth of the work for a transaction of 74,088 puts. */
export const ampleMemoryStallUnits = 0.07;

/** With 128 MiB, where a get may also wait for garbage collections and for ten calls at once. */
export const smallMemberStallUnits = 0.29;

/** A linearizable get waits until an earlier write is applied, but must not wait for a queue of them. */
export const linearizableStallMsMax = (oneCallMs: number, serializableMsMax: number): number =>
  2 * oneCallMs + serializableMsMax;
