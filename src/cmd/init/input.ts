/** What the commands read: secrets on standard input. */

import { isatty } from "node:tty";
import { decodeText } from "../../lib/user-files.ts";
import type { ClusterSetup } from "../etcdctl/cluster-setup.ts";
import { processIo } from "../etcdctl/io.ts";
import { decodeJoinToken, isPartialJoinToken } from "./join-token.ts";

async function readHidden(what: string): Promise<string> {
  const io = processIo();
  return isatty(0)
    ? io.promptSecret(`${what} (not shown): `)
    : decodeText(await io.readAll(), "standard input");
}

/** @throws Error if standard input has no valid token. */
export async function readToken(): Promise<ClusterSetup> {
  return decodeJoinToken(await readTokenText());
}

export async function readTokenText(): Promise<string> {
  let token = await readHidden("Join token");
  if (!isatty(0)) return token;

  // A token that was copied from a terminal or a message may have line breaks.
  while (isPartialJoinToken(token)) {
    const line = await readHidden("Rest of the token, or Enter");
    if (line === "") break;
    token += line;
  }
  return token;
}
