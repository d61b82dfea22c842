/** What all members of a cluster have in common, and its encoding as one line of text. */
import { deflateRawSync, inflateRawSync } from "node:zlib";
import { decodeChecked, encodeChecked } from "../../transport/tls/cluster-secret.ts";

const prefix = "etclite-join-1:";

/** The settings whose files a token carries, and their names beside the configuration file. */
export const carriedFiles = {
  "cluster-secret-file": "cluster-secret",
  "backup-key-file": "backup.key",
  "witness-cacert": "witness-ca.crt",
  "witness-cert": "witness.crt",
  "witness-key": "witness.key",
} as const;

export interface ClusterSetup {
  /** By their keys in the configuration file. `initial-cluster` is required. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** File contents, by the keys of `carriedFiles`. */
  readonly files: Readonly<Record<string, string>>;
}

export const encodeJoinToken = (setup: ClusterSetup): string =>
  encodeChecked(prefix, deflateRawSync(JSON.stringify(setup)));

const bytesOf = (text: string) => decodeChecked(prefix, text.replace(/\s/g, ""));

export const isPartialJoinToken = (text: string): boolean => text.trim().startsWith(prefix) && !bytesOf(text);

/** Ignores the line breaks that a terminal adds. @throws Error, without the text, if the token is invalid. */
export function decodeJoinToken(text: string): ClusterSetup {
  const bytes = bytesOf(text);
  if (bytes) return JSON.parse(inflateRawSync(bytes).toString());
  const problem = isPartialJoinToken(text)
    ? "the join token is truncated or altered"
    : `expected a join token, which begins with "${prefix}"`;
  throw new Error(`${problem}. Print it again with \`etclite utl join-token\` on a configured host`);
}
