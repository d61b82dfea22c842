/** Interprets a peer's response to a POST of Raft messages. */
import type { MemberId } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import { formatId } from "../state/membership/member.ts";
import type { ClientResponse } from "../transport/http1/client/messages.ts";
import {
  clusterIdMismatch,
  incompatibleVersion,
  type LocalIdentity,
  memberRemoved,
} from "./cluster-headers.ts";

/** The error text for a message from a removed member. */
export const fromRemovedMember = "cannot process message from removed member";
export const toMismatchMember = "cannot process message to mismatch member";

/** The local member was removed from the cluster. */
export class LocalRemovedError extends Error {
  constructor() {
    super(memberRemoved);
  }
}

/** Throws unless the peer accepted the POST. `where` is the request URL, for the error message. */
export function checkPostResponse(
  response: ClientResponse,
  about: {
    readonly local: LocalIdentity;
    readonly to: MemberId;
    readonly where: string;
    readonly logger: Logger;
  },
): void {
  const { status } = response;
  if (status === 204) return;
  const { local, to, where, logger } = about;
  const text = new TextDecoder().decode(response.body).replace(/\n$/, "");
  const remote = { "remote-peer-id": formatId(to) };
  if (status === 412 && text === incompatibleVersion) {
    logger.warn("request sent was ignored by peer", remote);
    throw new Error(text);
  }
  if (status === 412 && text === clusterIdMismatch) {
    logger.warn("request sent was ignored due to cluster ID mismatch", {
      ...remote,
      "remote-peer-cluster-id": response.headers.get("x-etcd-cluster-id") ?? "",
      "local-member-cluster-id": formatId(local.clusterId),
    });
    throw new Error(text);
  }
  if (status === 412) throw new Error(`unhandled error ${JSON.stringify(text)} when precondition failed`);
  // Status 403 alone proves nothing: etcd also uses it for a misaddressed message, and any web server or
  // proxy may send it.
  if (status === 403 && text.includes(fromRemovedMember)) throw new LocalRemovedError();
  throw new Error(
    `unexpected http status ${status} while posting to ${JSON.stringify(where)}: ${text.slice(0, 200)}`,
  );
}
