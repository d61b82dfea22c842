/** Active alarms. Only apply changes them; they are stored in the "alarm" bucket in etcd's format. */

import type { AlarmMember } from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { AlarmType } from "../../../codec/gen/services.ts";
import { create, fromBinary, toBinary } from "../../../codec/messages.ts";
import { fromBinaryKey, toBinaryKey } from "../../../lib/binary-key.ts";
import type { MemberId } from "../../../lib/ids.ts";
import type { MetaChange } from "../../../storage/backend/backend.ts";

export const alarmBucket = "alarm";

export class Alarms {
  /** Keyed by the encoded AlarmMember, which is also the key of its row. */
  readonly #raised = new Map<string, AlarmMember>();

  load(rows: Map<string, Uint8Array>): void {
    this.#raised.clear();
    for (const key of rows.keys()) this.#raised.set(key, fromBinary("AlarmMember", fromBinaryKey(key)));
  }

  /** Returns the active alarms of `type`, or all of them for NONE. */
  list(type: AlarmType = AlarmType.NONE): AlarmMember[] {
    return [...this.#raised.values()].filter((raised) => type === AlarmType.NONE || raised.alarm === type);
  }

  has(type: AlarmType): boolean {
    for (const raised of this.#raised.values()) if (raised.alarm === type) return true;
    return false;
  }

  /** Raises an alarm. `changes` is empty if it was already active. */
  raise(memberID: MemberId, alarm: AlarmType): { member: AlarmMember; changes: MetaChange[] } {
    const member = create("AlarmMember", { memberID, alarm });
    const key = toBinaryKey(toBinary("AlarmMember", member));
    const existing = this.#raised.get(key);
    if (existing) return { member: existing, changes: [] };
    this.#raised.set(key, member);
    return { member, changes: [{ bucket: alarmBucket, key, value: new Uint8Array(0) }] };
  }

  /** Disarms an alarm. Returns undefined if it was not active. */
  disarm(memberID: MemberId, alarm: AlarmType): { member: AlarmMember; changes: MetaChange[] } | undefined {
    const key = toBinaryKey(toBinary("AlarmMember", { memberID, alarm }));
    const member = this.#raised.get(key);
    if (!member) return undefined;
    this.#raised.delete(key);
    return { member, changes: [{ bucket: alarmBucket, key, value: undefined }] };
  }
}
