/**
 * Auth.Authenticate: exchanges a user name and password for a token. The password is verified here and never
 * replicated. The entry contains only the user name and the token prefix or its digest, so that every member
 * accepts the token.
 */
import type { EtcdError } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { authenticate } from "../../../state/requests/auth/authenticate.ts";
import { proposalOf } from "../../../state/requests/message-kind.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import { auditDenial, passwordJobContext } from "../caller.ts";
import { linearized, proposed, responseHeader, unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";

/** Maximum number of attempts when users or roles change while the call is in progress. */
const attemptsMax = 10;

export const authenticateMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/Authenticate",
  access: "anyone",
  isLogin: true,
  keptBytes: 3 * 1024,
  learnerServes: "none",
  handler: authenticateHandler,
};

function authenticateHandler(server: ServerView): SingleRequestHandler {
  return unaryMessages("AuthenticateRequest", "AuthenticateResponse", async ({ name, password }, call) => {
    await linearized(server);
    const { auth } = server;
    const jobContext = passwordJobContext(call);
    /** The hash that the password has already been verified against. */
    let verifiedHash: string | undefined;
    for (let attempt = 0; attempt < attemptsMax && !call.cancelled; attempt++) {
      const hash = hashOf(server, call, name);
      if (hash !== verifiedHash) {
        await checkPassword(server, call, name, password, jobContext);
        verifiedHash = hash;
        // The password may have changed while the check was queued.
        if (hashOf(server, call, name) !== hash) continue;
      }
      const { revision } = auth.state;
      const prefix = auth.tokens.newPrefix();
      const simpleToken = auth.tokens.replicatedPrefix?.(prefix) ?? prefix;
      const proposal = proposalOf(authenticate, { name, simpleToken });
      const grant = await proposed(server, proposal);
      // After a revision change, the user may have been recreated or the password changed.
      if (grant.authRevision === revision && auth.state.revision === revision) {
        call.peer.account?.trust();
        return { header: responseHeader(server), token: await auth.tokens.issue({ ...grant, prefix }) };
      }
      auth.logger.info("revision when password checked became stale; retrying");
    }
    throw errors.authOldRevision();
  });
}

/** Uses this member's current state. @throws EtcdError `authFailed`, or as `hashOf` does. */
export async function checkPassword(
  server: ServerView,
  call: GrpcCall,
  name: string,
  password: string,
  jobContext = passwordJobContext(call),
): Promise<void> {
  if (!(await server.auth.hasher.matches(password, hashOf(server, call, name), jobContext)))
    deny(server, call, name, errors.authFailed());
}

/**
 * Returns the user's current password hash.
 * @throws EtcdError if authentication is disabled, or the user does not exist or has no password.
 */
function hashOf(server: ServerView, call: GrpcCall, name: string): string {
  const { auth } = server;
  if (!auth.enabled) throw errors.authNotEnabled();
  const user = auth.state.user(name);
  if (!user) return deny(server, call, name, errors.authFailed());
  if (user.options?.noPassword) return deny(server, call, name, errors.noPasswordUser());
  return String.fromCharCode(...user.password);
}

function deny(server: ServerView, call: GrpcCall, name: string, error: EtcdError): never {
  auditDenial(server, call, name, error);
  server.auth.logger.warn("invalid authentication was requested", {
    user: name.slice(0, 256),
    error: error.message,
  });
  throw error;
}
