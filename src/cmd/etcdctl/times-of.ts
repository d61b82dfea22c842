/** Fetches revision timestamps from the connected member. */
import type { Client } from "../../client/client.ts";
import { isUnimplemented } from "../../client/client-error.ts";
import * as explore from "../../client/methods/explore.ts";
import type { RevisionTime } from "../../codec/gen/plain.ts";
import type { CtlCall } from "./call.ts";

/** The server's limit per request. */
const revisionsMax = 1000;

/**
 * Returns timestamps by revision, omitting those that the server has not recorded. Against etcd the result is
 * empty.
 */
export async function timesOf(
  call: CtlCall,
  client: Client,
  revisions: readonly bigint[],
): Promise<ReadonlyMap<bigint, RevisionTime>> {
  const found = new Map<bigint, RevisionTime>();
  for (let at = 0; at < revisions.length; at += revisionsMax) {
    const page = revisions.slice(at, at + revisionsMax);
    try {
      const { times } = await client.unary(explore.timesOf, { revisions: page }, call.timeout);
      for (const time of times) if (time.time_ms !== 0n) found.set(time.revision, time);
    } catch (error) {
      if (isUnimplemented(error)) return found;
      throw error;
    }
  }
  return found;
}
