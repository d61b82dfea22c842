/** Builds the trace of a cluster, and holds the state that its members' tracers share. */
import { type MemberId, noMember } from "../../../src/lib/ids.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import { emptyServer, type TraceEvent } from "./trace-event.ts";

/** A trace line. Lines marked `isLeftOut` are omitted from the final trace. */
export interface Line {
  readonly event: TraceEvent;
  isLeftOut: boolean;
}

/** A member's state when it submitted a disk write. */
export interface DurableMark {
  readonly line: Line;
  /** The Ready's token; 0 if its completion is not reported. */
  readonly token: number;
  /** Index of the first entry in the write; Infinity if it has none. */
  readonly firstIndex: number;
  /** Whether messages were sent without waiting for this write. */
  hasSent: boolean;
}

/** The tracer's knowledge of a member across restarts. */
export interface MemberRecord {
  /** The latest Ready reported as durable, and all later ones. Empty before the member's first line. */
  marks: DurableMark[];
}

export class Trace {
  readonly #lines: Line[] = [];
  readonly #names = new Map<MemberId, string>();
  readonly #records = new Map<MemberId, MemberRecord>();
  /** Heartbeats that were sent and not yet received, by `beatKey`. */
  readonly #beats = new Map<string, Line[]>();
  /** Vote rejections that the specification would not make, as `voter>candidate term`. */
  readonly untracedRejections = new Set<string>();
  /** Followers that have received a heartbeat in a term, as `leader>follower term`. */
  readonly firstBeats = new Set<string>();
  /** Traced heartbeat responses in flight to the leader, in the same format. */
  readonly heartbeatResponses: string[] = [];
  /** Heartbeat responses waiting for the follower's next Ready, by follower. */
  readonly #heldHeartbeatResponses = new Map<string, string[]>();
  readonly #cores = new Map<MemberId, Raft>();
  readonly #linesMax: number;
  /** Why the trace ended; undefined while it is still being recorded. */
  end: string | undefined;

  constructor(linesMax: number) {
    this.#linesMax = linesMax;
  }

  /** The events that the specification needs, in order. */
  get events(): TraceEvent[] {
    /** Members that have something to write or to send. */
    const busy = new Set<string>();
    const events: TraceEvent[] = [];
    for (const { event, isLeftOut } of this.#lines) {
      if (isLeftOut) continue;
      if (event.name === "Ready") {
        if (!busy.delete(event.nid)) continue;
      } else if (!isPassiveResponse(event)) busy.add(event.nid);
      events.push(event);
    }
    return [...events, ...missingInitialMembers(events)];
  }

  get isFull(): boolean {
    return this.end !== undefined;
  }

  /** Ends the trace because the specification cannot express the next event. */
  stop(reason: string): void {
    this.end ??= reason;
  }

  /** Like `stop`, but also removes `line` and all later lines. */
  stopBefore(line: Line, reason: string): void {
    const at = this.#lines.indexOf(line);
    if (at >= 0) this.#lines.length = at;
    this.stop(reason);
  }

  /**
   * Whether the member that wrote `line` has replaced entries since. The specification persists only the
   * log's length, and so cannot restore the old entries.
   */
  hasReplacedEntriesSince(line: Line): boolean {
    const later = this.#lines.slice(this.#lines.indexOf(line) + 1);
    return later.some(
      ({ event }) => event.nid === line.event.nid && event.msg?.note === "that replaces entries",
    );
  }

  nameOf(id: MemberId): string {
    if (id === noMember) return "0";
    let name = this.#names.get(id);
    if (name === undefined) {
      name = String(this.#names.size + 1);
      this.#names.set(id, name);
    }
    return name;
  }

  recordOf(id: MemberId): MemberRecord {
    let record = this.#records.get(id);
    if (record === undefined) {
      record = { marks: [] };
      this.#records.set(id, record);
    }
    return record;
  }

  /** Registers a member's new process. */
  register(raft: Raft): void {
    this.#cores.set(raft.id, raft);
    this.#heldHeartbeatResponses.delete(this.nameOf(raft.id));
  }

  /**
   * Holds a heartbeat response until the follower's next Ready. `pair` has the format `leader>follower term`.
   */
  holdHeartbeatResponse(nid: string, pair: string): void {
    this.#heldHeartbeatResponses.set(nid, [...(this.#heldHeartbeatResponses.get(nid) ?? []), pair]);
  }

  /** Releases the member's held heartbeat responses. Must be called on each Ready. */
  sendHeartbeatResponses(nid: string): void {
    this.heartbeatResponses.push(...(this.#heldHeartbeatResponses.get(nid) ?? []));
    this.#heldHeartbeatResponses.delete(nid);
  }

  /** The leader's match index for `follower`; 0 if it is not the leader of `term`. */
  matchOf(leader: MemberId, term: number, follower: MemberId): number {
    const raft = this.#cores.get(leader);
    if (raft?.role !== "leader" || raft.term !== term) return 0;
    return raft.tracker.progress.get(follower)?.match ?? 0;
  }

  write(event: TraceEvent): Line {
    const line = { event, isLeftOut: false };
    if (this.isFull) return line;
    this.#lines.push(line);
    if (this.#lines.length % 50 === 0 && this.events.length >= this.#linesMax) this.end = "long enough";
    return line;
  }

  /**
   * Writes an empty initial state for a member that has no line yet. The specification needs one before the
   * member is referenced.
   */
  introduce(nid: string): void {
    if (this.#lines.some(({ event }) => event.nid === nid)) return;
    this.write(emptyServer(nid));
  }

  /** Writes the send event of a heartbeat. It is omitted from the trace unless the receipt is traced too. */
  writeBeat(event: TraceEvent): void {
    const line = this.write(event);
    line.isLeftOut = true;
    const key = beatKey(event);
    const sent = this.#beats.get(key);
    if (sent === undefined) this.#beats.set(key, [line]);
    else sent.push(line);
  }

  /** Includes the send event of a heartbeat whose receipt is traced. */
  onHeartbeat(event: TraceEvent): void {
    const line = this.#beats.get(beatKey(event))?.shift();
    if (line !== undefined) line.isLeftOut = false;
  }

  /**
   * Inserts a line before the member's latest Ready that satisfies `fits`. Returns false if there is none.
   */
  writeBeforeReady(
    nid: string,
    fits: (ready: TraceEvent) => boolean,
    make: (ready: TraceEvent) => TraceEvent,
  ) {
    const at = this.#lines.findLastIndex(
      ({ event, isLeftOut }) => !isLeftOut && event.nid === nid && event.name === "Ready" && fits(event),
    );
    if (at < 0) return false;
    const ready = this.#lines[at]!;
    for (const { marks } of this.#records.values()) {
      for (const mark of marks) if (mark.line === ready) mark.hasSent = true;
    }
    this.#lines.splice(at, 0, { event: make(ready.event), isLeftOut: false });
    return true;
  }
}

/**
 * Returns initial events, copied from the first event, for the initial members that have no line. The
 * specification needs all of them from the start.
 */
function missingInitialMembers(events: readonly TraceEvent[]): TraceEvent[] {
  const [first] = events;
  if (first === undefined) return [];
  const missing = first.conf[0].filter((voter) => !events.some(({ nid }) => nid === voter));
  return missing.map((nid) => ({ ...first, nid }));
}

function beatKey({ msg }: TraceEvent): string {
  return `${msg!.from}>${msg!.to} ${msg!.term} ${msg!.commit}`;
}

/**
 * Whether the event is the receipt of a response without a higher term, which causes no write and no message.
 */
function isPassiveResponse({ name, msg, state }: TraceEvent): boolean {
  return name.startsWith("Receive") && name.endsWith("Response") && msg!.term <= state.term;
}
