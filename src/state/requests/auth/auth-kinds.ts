/** Shared definitions for the requests that read or change users, roles and permissions. */

import type { MessageName, MessageOf } from "../../../codec/messages.ts";
import type { LogFields } from "../../../lib/logger.ts";
import type { MetaChange } from "../../../storage/backend/backend.ts";
import type { AuthState } from "../../auth/auth-state.ts";
import type { ApplyState } from "../apply-state.ts";
import { describesNothing } from "../describe.ts";
import { type MessageKind, messageKind } from "../message-kind.ts";
import { addsNothing, auditsRequest, type Outcome, type RequestKind, untraced } from "../request-kind.ts";

/** `describe` is empty so that passwords and password hashes never reach the server log. */
const common = { touchesData: false, addedBytes: addsNothing, describe: describesNothing, ...untraced };

type KindDefinition<Name extends MessageName> = Pick<
  MessageKind<Name, unknown>,
  "field" | "name" | "schema" | "secretFields" | "authorize"
>;

interface AuthRead<Name extends MessageName, Result> extends KindDefinition<Name> {
  /**
   * Returns the result of the query.
   * @throws EtcdError if the request is rejected.
   */
  read(state: AuthState, request: MessageOf<Name>): Result;
}

/** Defines an auth query. Queries are replicated too, which makes their results linearizable. */
export function authRead<Name extends MessageName, Result>({
  read,
  ...definition
}: AuthRead<Name, Result>): MessageKind<Name, Result> {
  return messageKind({
    ...common,
    ...definition,
    audit: undefined,
    apply({ auth, store }, request: MessageOf<Name>, { index, term }): Outcome<Result> {
      const result = read(auth.state, request);
      store.applyNothing(index, term);
      return { result };
    },
  });
}

interface AuthChange<Name extends MessageName> extends KindDefinition<Name> {
  /** @see RequestKind.addedMemory */
  addedMemory?(request: MessageOf<Name>, auth: AuthState): number;
  /**
   * Returns the rows to write; none if the state already matches.
   * @throws EtcdError if the request is rejected.
   */
  change(state: AuthState, request: MessageOf<Name>): MetaChange[];
  /**
   * Applies the side effects of the change, such as invalidating tokens. Called only if something changed.
   */
  onChanged?(auth: ApplyState["auth"], request: MessageOf<Name>): void;
  /** etcd's log message for this change. */
  readonly logMessage: string;
  /** Log fields: user and role names only. */
  fields(request: MessageOf<Name>): LogFields;
}

/** `change` lets a restore follow the auth state without a store. */
export type AuthChangeKind<Name extends MessageName> = MessageKind<Name, void> &
  Pick<AuthChange<Name>, "change">;

export const isAuthChange = (
  kind: RequestKind<unknown, unknown>,
): kind is typeof kind & { change(state: AuthState, request: unknown): MetaChange[] } => "change" in kind;

export function authChange<Name extends MessageName>({
  change,
  onChanged,
  logMessage,
  fields,
  ...definition
}: AuthChange<Name>): AuthChangeKind<Name> {
  const kind = messageKind<Name, void>({
    ...common,
    ...definition,
    audit: auditsRequest,
    apply({ auth, store, logger }, request: MessageOf<Name>, { index, term }): Outcome<void> {
      const changes = change(auth.state, request);
      store.applyMeta(changes, index, term);
      if (changes.length > 0) {
        logger.at("auth").info(logMessage, fields(request));
        onChanged?.(auth, request);
        auth.recheck();
      }
      return { result: undefined };
    },
  });
  return { ...kind, change };
}
