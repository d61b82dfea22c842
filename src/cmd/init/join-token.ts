/** The encoding of a cluster's setup as one line of text. */

import { deflateRawSync, inflateRawSync } from "node:zlib";
import { fromYaml12 } from "../../config/written-settings.ts";
import { decodeChecked, encodeChecked, rejectOtherFormat } from "../../transport/tls/cluster-secret.ts";
import type { ClusterSetup } from "../etcdctl/cluster-setup.ts";

const prefix = "etclite-join-1:";

export const encodeJoinToken = (setup: ClusterSetup): string =>
  encodeChecked(prefix, deflateRawSync(JSON.stringify(setup)));

const bytesOf = (text: string) => decodeChecked(prefix, text.replace(/\s/g, ""));

export const isPartialJoinToken = (text: string): boolean => text.trim().startsWith(prefix) && !bytesOf(text);

/** Ignores the line breaks that a terminal adds. @throws Error, without the text, if the token is invalid. */
export function decodeJoinToken(text: string): ClusterSetup {
  rejectOtherFormat(prefix, text.trim(), "the join token");

  const bytes = bytesOf(text);
  if (bytes) {
    const setup: ClusterSetup = JSON.parse(inflateRawSync(bytes).toString());
    return { ...setup, settings: fromYaml12(setup.settings) };
  }

  const problem = isPartialJoinToken(text)
    ? "the join token is truncated or altered"
    : `expected a join token, which begins with "${prefix}"`;
  throw new Error(`${problem}. Print it again with \`etclite utl join-token\` on a configured host`);
}
