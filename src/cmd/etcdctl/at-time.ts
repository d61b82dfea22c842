/** `--at-time`: resolves a point in time to the revision that was current then. */
import type { Client } from "../../client/client.ts";
import { isUnimplemented } from "../../client/client-error.ts";
import * as explore from "../../client/methods/explore.ts";
import type { CtlCall } from "./call.ts";

/**
 * Returns the revision at `timeMs` (Unix milliseconds), with a warning on stderr if the result is imprecise.
 */
export async function revisionAt(call: CtlCall, client: Client, timeMs: number): Promise<bigint> {
  const { io } = call;
  const response = await client
    .unary(explore.revisionAt, { time_ms: BigInt(timeMs) }, call.timeout)
    .catch((error: unknown) => {
      if (!isUnimplemented(error)) throw error;
      throw new Error(
        "--at-time: the server does not record revision timestamps; this flag requires etclite",
        {
          cause: error,
        },
      );
    });
  const { revision, latest_revision, is_uncertain } = response;
  if (latest_revision > revision) {
    io.err(
      `revisions ${revision} to ${latest_revision} were created within a second of that time; using ${revision}\n`,
    );
  }
  if (is_uncertain) {
    io.err(
      `the member restarted or lagged after that time, so revisions after ${revision} may be older than it recorded; ` +
        "try another member with --endpoints\n",
    );
  }
  return revision;
}
