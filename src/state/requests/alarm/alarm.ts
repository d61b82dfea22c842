/** Lists, raises and disarms alarms. */

import type { AlarmMember } from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { AlarmRequest_AlarmAction as Action, AlarmType } from "../../../codec/gen/services.ts";
import type { MemberId } from "../../../lib/ids.ts";
import { preauthorized } from "../authorize.ts";
import { describesNothing } from "../describe.ts";
import { messageKind, proposalOf } from "../message-kind.ts";
import { addsNothing, type Outcome, untraced } from "../request-kind.ts";

/** The result is the list of matching alarms (GET) or of the alarms that changed. */
export const alarm = messageKind({
  field: 10,
  name: "alarm",
  schema: "AlarmRequest",
  touchesData: false,
  audit: { includesRequest: ({ action }) => action !== Action.GET },
  addedBytes: addsNothing,
  authorize: preauthorized,
  apply({ alarms, store, logger }, request, { index, term }): Outcome<AlarmMember[]> {
    const { action, alarm: type } = request;
    const memberId = request.memberID as MemberId;
    if (action === Action.GET) {
      store.applyNothing(index, term);
      return { result: alarms.list(type) };
    }
    let changed: ReturnType<typeof alarms.disarm>;
    const fields = { alarm: type, member: memberId.toString(16) };
    if (action === Action.ACTIVATE && type !== AlarmType.NONE) {
      changed = alarms.raise(memberId, type);
      logger.warn("alarm raised", fields);
    } else if (action === Action.DEACTIVATE) {
      changed = alarms.disarm(memberId, type);
      if (changed) logger.warn("alarm disarmed", fields);
    }
    if (changed && changed.changes.length > 0) store.applyMeta(changed.changes, index, term);
    else store.applyNothing(index, term);
    return { result: changed ? [changed.member] : [] };
  },
  describe: describesNothing,
  ...untraced,
});

/** Builds a proposal that raises or disarms an alarm of one member. */
export const alarmChange = (action: "ACTIVATE" | "DEACTIVATE", memberID: bigint, type: AlarmType) =>
  proposalOf(alarm, { action: Action[action], memberID, alarm: type });
