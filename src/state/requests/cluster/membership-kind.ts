/** Shared definitions for cluster-level requests. Only members propose them, never clients. */

import type { MessageName, MessageOf } from "../../../codec/messages.ts";
import type { MetaChange } from "../../../storage/backend/backend.ts";
import type { MembershipState } from "../apply-state.ts";
import { preauthorized } from "../authorize.ts";
import { describesNothing } from "../describe.ts";
import { type MessageKind, messageKind } from "../message-kind.ts";
import { addsNothing, type Outcome, untraced } from "../request-kind.ts";

interface MembershipRequest<Name extends MessageName>
  extends Pick<MessageKind<Name, void>, "field" | "name" | "schema"> {
  change(state: MembershipState, request: MessageOf<Name>): readonly MetaChange[];
}

export function membershipKind<Name extends MessageName>({
  change,
  ...definition
}: MembershipRequest<Name>): MessageKind<Name, void, MembershipState> {
  return messageKind({
    ...definition,
    touchesData: false,
    audit: undefined,
    addedBytes: addsNothing,
    authorize: preauthorized,
    apply(state: MembershipState, request: MessageOf<Name>, { index, term }): Outcome<void> {
      state.store.applyMeta(change(state, request), index, term);
      state.onMembershipChange();
      return { result: undefined };
    },
    describe: describesNothing,
    ...untraced,
  });
}
