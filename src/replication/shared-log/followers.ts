/** What the leader of a shared log knows about the other members from their responses to its heartbeats. */
import type { Message } from "../../codec/raftpb/message.ts";
import type { MemberId } from "../../lib/ids.ts";

/** The first byte of a heartbeat's context. */
export const HeartbeatKind = {
  /** Announces a new record. It gets no response. */
  appended: 0,
  periodic: 1,
} as const;
export type HeartbeatKind = (typeof HeartbeatKind)[keyof typeof HeartbeatKind];

/** A member counts as responsive for this many ticks after a response. */
const responsiveTicks = 3;
const silenceBytes = 12;

interface Follower {
  silentTicks: number;
  /** The last entry that it has read; undefined unless it follows this leader and can reach the store. */
  index: number | undefined;
}

export class Followers {
  #followers = new Map<MemberId, Follower>();

  /** Sets the members, and keeps what is known about them. */
  set(ids: readonly MemberId[]): void {
    const follower = (id: MemberId): Follower =>
      this.#followers.get(id) ?? { silentTicks: 0, index: undefined };
    this.#followers = new Map(ids.map((id) => [id, follower(id)]));
  }

  /**
   * Discards the responses of an earlier term. Silence keeps counting, or frequent elections would keep a
   * dead member listed.
   */
  startTerm(): void {
    for (const follower of this.#followers.values()) follower.index = undefined;
  }

  /**
   * Returns the context of a heartbeat. A periodic one continues with the ID and the ticks of each silent
   * member.
   */
  context(kind: HeartbeatKind): Uint8Array {
    if (kind !== HeartbeatKind.periodic) return Uint8Array.of(kind);
    const silent = this.where((silentTicks) => silentTicks > responsiveTicks);
    const view = new DataView(new ArrayBuffer(1 + silent.length * silenceBytes));
    view.setUint8(0, kind);
    for (const [n, id] of silent.entries()) {
      view.setBigUint64(1 + n * silenceBytes, id);
      view.setUint32(9 + n * silenceBytes, this.#followers.get(id)!.silentTicks);
    }
    return new Uint8Array(view.buffer);
  }

  /**
   * On a follower: takes over the leader's counts from a heartbeat's context, to continue them as the next
   * leader.
   */
  inherit(context: Uint8Array): void {
    if (context[0] !== HeartbeatKind.periodic) return;
    for (const follower of this.#followers.values()) follower.silentTicks = 0;
    const view = new DataView(context.buffer, context.byteOffset);
    for (let at = 1; at + silenceBytes <= context.length; at += silenceBytes) {
      const follower = this.#followers.get(view.getBigUint64(at) as MemberId);
      if (follower) follower.silentTicks = view.getUint32(at + 8);
    }
  }

  tick(): void {
    for (const follower of this.#followers.values()) follower.silentTicks++;
  }

  responded({ from, index, reject }: Message): void {
    const follower = this.#followers.get(from);
    if (follower === undefined) return;
    follower.silentTicks = 0;
    follower.index = reject ? undefined : index;
  }

  /** Returns the members for which `matches` accepts the number of ticks since their last response. */
  where(matches: (silentTicks: number) => boolean): MemberId[] {
    return [...this.#followers].filter(([, { silentTicks }]) => matches(silentTicks)).map(([id]) => id);
  }

  /** Whether a member is responsive, follows this leader and can reach the store. */
  canLead(id: MemberId): boolean {
    const follower = this.#followers.get(id);
    return follower?.index !== undefined && follower.silentTicks <= responsiveTicks;
  }

  /** The responsive member that has read the most. */
  get mostAdvanced(): MemberId | undefined {
    const responsive = [...this.#followers].filter(([, { silentTicks }]) => silentTicks <= responsiveTicks);
    return responsive.sort(([, a], [, b]) => (b.index ?? -1) - (a.index ?? -1))[0]?.[0];
  }
}
