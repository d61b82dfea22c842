/** Request kinds that use the message types of the generated code. */
import type { MessageInit, MessageName, MessageOf } from "../../codec/messages.ts";
import { fromBinary, toBinary } from "../../codec/messages.ts";
import type { ApplyState } from "./apply-state.ts";
import type { ProposedRequest, RequestKind } from "./request-kind.ts";

export interface MessageKind<Name extends MessageName, Result, State = ApplyState>
  extends RequestKind<MessageOf<Name>, Result, State> {
  readonly schema: Name;
  encode(init: MessageInit<Name>): Uint8Array;
  /**
   * String fields that hold credentials. Applying the request without them must give the same persistent
   * state.
   */
  readonly secretFields?: readonly (keyof MessageOf<Name>)[];
}

export function messageKind<Name extends MessageName, Result, State = ApplyState>(
  definition: Omit<MessageKind<Name, Result, State>, "encode" | "decode" | "redact">,
): MessageKind<Name, Result, State> {
  const { schema, secretFields } = definition;
  const kind: MessageKind<Name, Result, State> = {
    encode: (init) => toBinary(schema, init),
    decode: (bytes) => fromBinary(schema, bytes),
    ...definition,
  };
  if (secretFields === undefined) return kind;
  const cleared = Object.fromEntries(secretFields.map((field) => [field, ""]));
  return { ...kind, redact: (bytes) => kind.encode({ ...kind.decode(bytes), ...cleared }) };
}

/** Builds a proposal from message fields, for requests that the member constructs itself. */
export function proposalOf<Name extends MessageName, Result>(
  kind: MessageKind<Name, Result>,
  init: MessageInit<Name>,
): ProposedRequest<MessageOf<Name>, Result> {
  const bytes = kind.encode(init);
  return { kind, request: kind.decode(bytes), bytes };
}
