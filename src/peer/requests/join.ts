/** The client side of `--initial-cluster-state auto`. */
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import type { MemberId } from "../../lib/ids.ts";
import {
  AutoUnsupportedError,
  type BaseRefusal,
  type BaseRequest,
  type BootstrapStatus,
  type JoinOrigin,
  type JoinRequest,
  type JoinResponse,
} from "../../replication/raft/auto/protocol.ts";
import { formatId } from "../../state/membership/member.ts";
import type { ClientRequest } from "../../transport/http1/client/messages.ts";
import {
  basePath,
  decodeBaseResponse,
  decodeJoinResponse,
  decodeStatus,
  encodeBaseRequest,
  encodeJoinRequest,
  joinHerePath,
  joinPath,
  protobufType,
  statusPath,
} from "../join-messages.ts";
import type { RequestOptions } from "./cluster.ts";
import { atFirstUrl, bodyOf } from "./first-url.ts";

const responseBytesMax = 4 * 1024 * 1024;

/**
 * Fetches a member's bootstrap status from the first of `urls` that responds.
 * @throws AutoUnsupportedError on HTTP 404; another error if no URL responds or the response is invalid.
 */
export async function fetchStatus(
  urls: readonly string[],
  caller: MemberId,
  options: RequestOptions,
): Promise<BootstrapStatus> {
  return decodeStatus(
    await send(urls, { method: "GET", path: statusPath + formatId(caller), headers: {} }, options),
  );
}

/**
 * Requests that a member be added to the cluster. Rejects like `fetchStatus`.
 * @param forwarded The original sender, if a follower is forwarding the request to the leader.
 */
export async function requestJoin(
  urls: readonly string[],
  request: JoinRequest,
  options: RequestOptions,
  forwarded?: JoinOrigin,
): Promise<JoinResponse> {
  const headers = {
    "Content-Type": protobufType,
    ...(forwarded && { "X-Forwarded-For": forwarded.address }),
  };
  const path = forwarded ? joinHerePath : joinPath;
  const post = { method: "POST", path, headers, body: encodeJoinRequest(request), isOnce: true };
  return decodeJoinResponse(await send(urls, post, options));
}

/** @see AutoClient.requestBase */
export async function requestBase(
  urls: readonly string[],
  request: BaseRequest,
  options: RequestOptions,
): Promise<BaseRefusal | undefined> {
  const headers = { "Content-Type": protobufType };
  const post = { method: "POST", path: basePath, headers, body: encodeBaseRequest(request) };
  try {
    return decodeBaseResponse(await send(urls, post, options));
  } catch (error) {
    if (!(error instanceof AutoUnsupportedError)) throw error;
    return { reason: "it runs etcd", isUnfit: false };
  }
}

/** Returns the response body from the first URL that responds. */
async function send(
  urls: readonly string[],
  request: ClientRequest,
  { client, timeoutMs, signal }: RequestOptions,
): Promise<Uint8Array> {
  const limits = { timeoutMs, signal, maxBodyBytes: responseBytesMax };
  const response = await atFirstUrl(urls, (url) => client.request(parseEtcdUrl(url), request, limits));
  if (response.status === 404) throw new AutoUnsupportedError();
  return bodyOf(response);
}
