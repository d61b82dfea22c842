/** Request kinds that use the generic table-driven codec instead of a hand-written one. */
import type { DescMessage, MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import type { MessageTable } from "../codec/message-table.ts";
import { create, fromBinary, toBinary } from "../codec/messages.ts";
import type { ApplyState } from "./apply-state.ts";
import type { ProposedRequest, RequestKind } from "./request-kind.ts";

export interface MessageKind<Desc extends DescMessage, Result, State = ApplyState>
  extends RequestKind<MessageShape<Desc>, Result, State> {
  readonly schema: MessageTable<Desc>;
  /** String fields that hold credentials. Applying the request without them must give the same persistent state. */
  readonly secretFields?: readonly (keyof MessageShape<Desc>)[];
}

export function messageKind<Desc extends DescMessage, Result, State = ApplyState>(
  kind: Omit<MessageKind<Desc, Result, State>, "decode" | "redact">,
): MessageKind<Desc, Result, State> {
  const { schema, secretFields } = kind;
  const decode = (bytes: Uint8Array) => fromBinary(schema, bytes);
  if (secretFields === undefined) return { ...kind, decode };
  const cleared = Object.fromEntries(secretFields.map((field) => [field, ""]));
  return { ...kind, decode, redact: (bytes) => toBinary(schema, { ...decode(bytes), ...cleared }) };
}

/** Builds a proposal from message fields, for requests that the member constructs itself. */
export function proposalOf<Desc extends DescMessage, Result>(
  kind: MessageKind<Desc, Result>,
  init: MessageInitShape<Desc>,
): ProposedRequest<MessageShape<Desc>, Result> {
  const request = create(kind.schema, init);
  return { kind, request, bytes: toBinary(kind.schema, request) };
}
