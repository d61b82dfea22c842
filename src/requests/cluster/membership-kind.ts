/** Shared definitions for cluster-level requests. Only members propose them, never clients. */
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import type { MetaChange } from "../../backend/backend.ts";
import type { MembershipState } from "../apply-state.ts";
import { preauthorized } from "../authorize.ts";
import { describesNothing } from "../describe.ts";
import { type MessageKind, messageKind } from "../message-kind.ts";
import { addsNothing, type Outcome, untraced } from "../request-kind.ts";

interface MembershipRequest<Desc extends DescMessage>
  extends Pick<MessageKind<Desc, void>, "field" | "name" | "schema"> {
  change(state: MembershipState, request: MessageShape<Desc>): readonly MetaChange[];
}

export function membershipKind<Desc extends DescMessage>({
  change,
  ...definition
}: MembershipRequest<Desc>): MessageKind<Desc, void, MembershipState> {
  return messageKind({
    ...definition,
    touchesData: false,
    audit: undefined,
    addedBytes: addsNothing,
    authorize: preauthorized,
    apply(state: MembershipState, request: MessageShape<Desc>, { index, term }): Outcome<void> {
      state.store.applyMeta(change(state, request), index, term);
      state.onMembershipChange();
      return { result: undefined };
    },
    describe: describesNothing,
    ...untraced,
  });
}
