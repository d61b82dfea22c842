/** A login. The password was checked before the entry was proposed; every member gets to know the token. */
import { errors } from "../../errors/table.ts";
import { InternalAuthenticateRequestSchema } from "../../gen/tables/etcdserverpb/raft_internal.ts";
import { open } from "../authorize.ts";
import { describesNothing } from "../describe.ts";
import { messageKind } from "../message-kind.ts";
import { addsNothing, type Outcome, untraced } from "../request-kind.ts";

/** Who a token speaks for, and the revision of the auth store that this was true of. */
export interface TokenIdentity {
  readonly username: string;
  readonly authRevision: number;
}

/** A token as it goes through the log: every member gets to know a simple one, by these and the entry's index. */
export interface TokenGrant extends TokenIdentity {
  /** The random part of the token; empty for tokens that nobody has to remember. */
  readonly prefix: string;
  /** Index of the entry that granted it. */
  readonly index: number;
}

export const authenticate = messageKind({
  field: 1012,
  name: "authenticate",
  schema: InternalAuthenticateRequestSchema,
  secretFields: ["password", "simpleToken"],
  touchesData: false,
  addedBytes: addsNothing,
  authorize: open,
  apply({ auth, store }, { name, simpleToken }, { index, term }): Outcome<TokenGrant> {
    const { state, tokens } = auth;
    if (!state.enabled) throw errors.authNotEnabled();
    const user = state.user(name);
    if (!user || user.options?.noPassword) throw errors.authFailed();
    const grant = { username: user.name, authRevision: state.revision, prefix: simpleToken, index };
    tokens.assign(grant);
    store.applyNothing(index, term);
    return { result: grant };
  },
  describe: describesNothing,
  ...untraced,
});
