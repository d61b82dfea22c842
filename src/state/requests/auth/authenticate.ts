/**
 * Applies an Authenticate call by registering its token on every member. The password was verified before the
 * entry was proposed.
 */

import { errors } from "../../../codec/errors/table.ts";
import type { TokenGrant } from "../../auth/caller.ts";
import { allowAnyone } from "../authorize.ts";
import { describesNothing } from "../describe.ts";
import { messageKind } from "../message-kind.ts";
import { addsNothing, type Outcome, untraced } from "../request-kind.ts";

export const authenticate = messageKind({
  field: 1012,
  name: "authenticate",
  schema: "InternalAuthenticateRequest",
  secretFields: ["password", "simpleToken"],
  touchesData: false,
  audit: undefined,
  addedBytes: addsNothing,
  authorize: allowAnyone,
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
