/** The trace of a whole cluster while it is being written, and what its members share to write it. */
import { type MemberId, noMember } from "../../../src/lib/ids.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import { emptyServer, type TraceEvent } from "./trace-event.ts";

/** A line of the trace. What turns out not to have counted is left out in the end. */
export interface Line {
  readonly event: TraceEvent;
  isLeftOut: boolean;
}

/** What a member had when it handed out work for its disk. */
export interface DurableMark {
  readonly line: Line;
  /** Of the Ready; 0 if nobody reports it. */
  readonly token: number;
  /** The first entry that it wrote. */
  readonly firstIndex: number;
  /** Whether messages left with it, without waiting for the disk. */
  hasSent: boolean;
}

/** What is known of a member from one process to the next. */
export interface MemberRecord {
  /** The newest Ready that was reported as durable, and all that came after it. Empty before its first line. */
  marks: DurableMark[];
}

export class Trace {
  readonly #lines: Line[] = [];
  readonly #names = new Map<MemberId, string>();
  readonly #records = new Map<MemberId, MemberRecord>();
  /** Heartbeats that were sent and not yet received, by `beatKey`. */
  readonly #beats = new Map<string, Line[]>();
  /** Refused votes that the specification's members did not refuse, as `voter>candidate term`. */
  readonly unheard = new Set<string>();
  /** Who has heard a leader's heartbeat in its term, as `leader>follower term`. */
  readonly firstBeats = new Set<string>();
  /** Answers to heartbeats that count, on their way to the leader, written in the same way. */
  readonly beatAnswers: string[] = [];
  /** The same before they leave with the follower's next Ready, by follower. */
  readonly #heldBeatAnswers = new Map<string, string[]>();
  readonly #cores = new Map<MemberId, Raft>();
  readonly #linesMax: number;
  /** Why nothing is added any more. */
  end: string | undefined;

  constructor(linesMax: number) {
    this.#linesMax = linesMax;
  }

  /** What a specification needs of the events, in their order. */
  get events(): TraceEvent[] {
    /** Members that have something to write or to send. */
    const busy = new Set<string>();
    const events: TraceEvent[] = [];
    for (const { event, isLeftOut } of this.#lines) {
      if (isLeftOut) continue;
      if (event.name === "Ready") {
        if (!busy.delete(event.nid)) continue;
      } else if (!isMereAnswer(event)) busy.add(event.nid);
      events.push(event);
    }
    return [...events, ...missingFounders(events)];
  }

  get isFull(): boolean {
    return this.end !== undefined;
  }

  /** The specification has no word for what comes now, so the trace ends before it. */
  stop(why: string): void {
    this.end ??= why;
  }

  /** The same for what has lines already, from this one on. */
  stopBefore(line: Line, why: string): void {
    const at = this.#lines.indexOf(line);
    if (at >= 0) this.#lines.length = at;
    this.stop(why);
  }

  /** Of the member that wrote this line. The specification's disk keeps only the length of a log, and so forgets the old entries. */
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

  /** A member's new process. */
  register(raft: Raft): void {
    this.#cores.set(raft.id, raft);
    this.#heldBeatAnswers.delete(this.nameOf(raft.id));
  }

  /** `pair` is as in `beatAnswers`. */
  holdBeatAnswer(nid: string, pair: string): void {
    this.#heldBeatAnswers.set(nid, [...(this.#heldBeatAnswers.get(nid) ?? []), pair]);
  }

  /** To be called with each Ready. */
  sendBeatAnswers(nid: string): void {
    this.beatAnswers.push(...(this.#heldBeatAnswers.get(nid) ?? []));
    this.#heldBeatAnswers.delete(nid);
  }

  /** Up to where a leader knows the log of another member to be as its own; 0 if it does not lead that term. */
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

  /** A member that is being added needs a line before it is named, or the specification does not know where it begins. */
  introduce(nid: string): void {
    if (this.#lines.some(({ event }) => event.nid === nid)) return;
    this.write(emptyServer(nid));
  }

  /** A heartbeat is left out unless somebody receives it and it counts. */
  writeBeat(event: TraceEvent): void {
    const line = this.write(event);
    line.isLeftOut = true;
    const key = beatKey(event);
    const sent = this.#beats.get(key);
    if (sent === undefined) this.#beats.set(key, [line]);
    else sent.push(line);
  }

  /** Puts the sending of a heartbeat that counts into the trace. */
  heard(event: TraceEvent): void {
    const line = this.#beats.get(beatKey(event))?.shift();
    if (line !== undefined) line.isLeftOut = false;
  }

  /** Puts a line before the newest Ready of a member for which `fits` holds. False if there is none. */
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

/** The specification begins with all founders. Those that have no line are as the first one was. */
function missingFounders(events: readonly TraceEvent[]): TraceEvent[] {
  const [first] = events;
  if (first === undefined) return [];
  const missing = first.conf[0].filter((founder) => !events.some(({ nid }) => nid === founder));
  return missing.map((nid) => ({ ...first, nid }));
}

function beatKey({ msg }: TraceEvent): string {
  return `${msg!.from}>${msg!.to} ${msg!.term} ${msg!.commit}`;
}

/** An answer in the member's own term: it gives nothing to write and nothing to send. */
function isMereAnswer({ name, msg, state }: TraceEvent): boolean {
  return name.startsWith("Receive") && name.endsWith("Response") && msg!.term <= state.term;
}
