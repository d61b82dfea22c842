/** What the requests about users, roles and permissions have in common. */
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import type { AuthState } from "../../auth/auth-state.ts";
import type { MetaChange } from "../../backend/backend.ts";
import type { LogFields } from "../../lib/logger.ts";
import type { ApplyState } from "../apply-state.ts";
import { describesNothing } from "../describe.ts";
import { type MessageKind, messageKind } from "../message-kind.ts";
import { addsNothing, type Outcome, untraced } from "../request-kind.ts";

/** No passwords, nor hashes of them, get into logs. */
const common = { touchesData: false, addedBytes: addsNothing, describe: describesNothing, ...untraced };

type Named<Desc extends DescMessage> = Pick<
  MessageKind<Desc, unknown>,
  "field" | "name" | "schema" | "secretFields" | "authorize"
>;

interface AuthRead<Desc extends DescMessage, Result> extends Named<Desc> {
  /** Throws an `EtcdError`. */
  read(state: AuthState, request: MessageShape<Desc>): Result;
}

/** A question. It goes through the log as well, so that the answer is the newest. */
export function authRead<Desc extends DescMessage, Result>({
  read,
  ...named
}: AuthRead<Desc, Result>): MessageKind<Desc, Result> {
  return messageKind({
    ...common,
    ...named,
    apply({ auth, store }, request: MessageShape<Desc>, { index, term }): Outcome<Result> {
      const result = read(auth.state, request);
      store.applyNothing(index, term);
      return { result };
    },
  });
}

interface AuthChange<Desc extends DescMessage> extends Named<Desc> {
  /** No changes: it was so before. Throws an `EtcdError`. */
  change(state: AuthState, request: MessageShape<Desc>): MetaChange[];
  /** What the change means for those who are logged in; told only if there was one. */
  changed?(auth: ApplyState["auth"], request: MessageShape<Desc>): void;
  /** etcd's words for what an administrator did. */
  readonly done: string;
  /** Names only. */
  fields(request: MessageShape<Desc>): LogFields;
}

export function authChange<Desc extends DescMessage>({
  change,
  changed,
  done,
  fields,
  ...named
}: AuthChange<Desc>): MessageKind<Desc, void> {
  return messageKind({
    ...common,
    ...named,
    apply({ auth, store, logger }, request: MessageShape<Desc>, { index, term }): Outcome<void> {
      const changes = change(auth.state, request);
      store.applyMeta(changes, index, term);
      if (changes.length > 0) {
        logger.at("requests/auth/auth-kinds.ts").info(done, fields(request));
        changed?.(auth, request);
        auth.streams.recheck();
      }
      return { result: undefined };
    },
  });
}
