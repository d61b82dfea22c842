/**
 * `enable-authorization`: enables authentication before any client is served. All members may do this
 * concurrently; the first to add the root user determines its password.
 */

import { type EtcdError, hasReason } from "../../codec/errors/etcd-error.ts";
import type { MessageInit, MessageName } from "../../codec/messages.ts";
import { rootName } from "../../state/auth/caller.ts";
import { authEnable } from "../../state/requests/auth/enable.ts";
import { authUserAdd } from "../../state/requests/auth/user-add.ts";
import { authUserGrantRole } from "../../state/requests/auth/user-grant-role.ts";
import { type MessageKind, proposalOf } from "../../state/requests/message-kind.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";
import type { Authentication } from "./authentication.ts";

export interface EnablingServer {
  readonly auth: Authentication;
  propose(request: ProposedRequest, done: ProposalDone<unknown>): void;
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void;
}

/** Enabling authentication would lock out root permanently, even from disabling it again. Not retryable. */
export class RootWithoutPasswordError extends Error {
  constructor() {
    super("the root user has no password, and no other authentication method is configured");
    this.name = "RootWithoutPasswordError";
  }
}

/**
 * Resolves once authentication is enabled. If this call creates the root user, `onPassword` receives its
 * password after the entry is committed and before the password can be used.
 * @throws EtcdError, after which the call can be retried.
 * @throws RootWithoutPasswordError
 */
export async function enableAuthAtStartup(
  server: EnablingServer,
  newPassword: () => string | Promise<string>,
  onPassword: (password: string) => void,
): Promise<void> {
  const { auth } = server;
  await new Promise<void>((resolve, reject) => server.linearizable(resolve, reject));
  if (auth.enabled) return auth.started();
  const root = auth.state.user(rootName);
  if (!root) await addRoot(server, await newPassword(), onPassword);
  else if (root.password.length === 0 && auth.isPasswordOnly) throw new RootWithoutPasswordError();
  await propose(server, authUserGrantRole, {
    user: rootName,
    role: rootName,
  });
  await propose(server, authEnable, {});
  auth.started();
}

async function addRoot(
  server: EnablingServer,
  password: string,
  onPassword: (password: string) => void,
): Promise<void> {
  const hashedPassword = btoa(await server.auth.hasher.hash(password));
  const options = { noPassword: false };
  const user = { name: rootName, hashedPassword, options };
  try {
    await propose(server, authUserAdd, user);
    onPassword(password);
  } catch (error) {
    // Another member added the root user first and reports its password.
    if (!hasReason(error, "userAlreadyExist")) throw error;
  }
}

function propose<Name extends MessageName>(
  server: EnablingServer,
  kind: MessageKind<Name, void>,
  init: MessageInit<Name>,
): Promise<void> {
  return new Promise((resolve, reject) => {
    // Propose as root, in case another member has enabled authentication in the meantime.
    const request = { ...proposalOf(kind, init), caller: server.auth.asRoot };
    server.propose(request, (error) => (error ? reject(error) : resolve()));
  });
}
