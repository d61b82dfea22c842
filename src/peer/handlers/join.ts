/** The endpoints of `--initial-cluster-state auto`. A member that runs without it responds with 404. */
import { EtcdError } from "../../codec/errors/etcd-error.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { BootstrapStatus } from "../../replication/raft/auto/protocol.ts";
import type { HeaderFields } from "../../transport/http.ts";
import { parseId } from "../cluster-headers.ts";
import type { Exchange } from "../exchange.ts";
import {
  decodeJoinRequest,
  encodeJoinResponse,
  encodeStatus,
  joinHerePath,
  protobufType,
  statusPath,
} from "../join-messages.ts";
import type { LocalRaftLog } from "../local-member.ts";

const requestBytesMax = 64 * 1024;
const protobuf = { "Content-Type": protobufType };

export function handleStatus(
  exchange: Exchange,
  member: { bootstrapStatus(caller: MemberId): BootstrapStatus | undefined },
  headers: HeaderFields = {},
): void {
  if (!exchange.allows("GET")) return;
  const caller = parseId(exchange.path.slice(statusPath.length));
  if (caller === undefined) {
    exchange.sendError(400, "expected the id of a member, in hexadecimal");
    return;
  }
  const status = member.bootstrapStatus(caller as MemberId);
  if (status === undefined) exchange.sendError(404, "404 page not found");
  else exchange.respond(200, { ...protobuf, ...headers }, encodeStatus(status));
}

export async function handleJoin(
  exchange: Exchange,
  { admission }: Pick<LocalRaftLog, "admission">,
): Promise<void> {
  if (!exchange.allows("POST")) return;
  if (exchange.header("content-type") !== protobufType) {
    exchange.sendError(415, `expected Content-Type: ${protobufType}`);
    return;
  }
  const origin = {
    address: exchange.remoteAddress,
    forwardedFor: exchange.header("x-forwarded-for") || undefined,
  };
  try {
    const request = decodeJoinRequest(await exchange.readBody(requestBytesMax));
    const response =
      exchange.path === joinHerePath
        ? admission?.joinHere(request, origin)
        : admission?.join(request, origin);
    if (response === undefined) exchange.sendError(404, "404 page not found");
    else exchange.respond(200, protobuf, encodeJoinResponse(await response));
  } catch (error) {
    exchange.sendError(error instanceof EtcdError ? 412 : 400, (error as Error).message);
  }
}
