/** The response of a member that is checking its database. See DESIGN.md. */
import { checkingText } from "../replication/raft/peer-check.ts";
import type { ClientResponse } from "../transport/http1/client/messages.ts";
import type { Exchange } from "./exchange.ts";

const checkingHeader = "x-etclite-checking";

/**
 * The response to every request. For etcd, it is the same as none.
 * @param startId Identifies one attempt to start, with its check and the repair that follows.
 */
export function respondWhileChecking(exchange: Exchange, isAdvancing: boolean, startId = "0"): void {
  if (isAdvancing) exchange.sendError(503, `it ${checkingText}`, { [checkingHeader]: startId });
  else exchange.sendError(503, "the check of its database makes no progress");
}

export const announcesCheck = ({ status, headers }: Pick<ClientResponse, "status" | "headers">): boolean =>
  status === 503 && headers.has(checkingHeader);

/** Call only for a response that announces a check. */
export const startIdOf = ({ headers }: Pick<ClientResponse, "headers">): string =>
  headers.get(checkingHeader)!;
