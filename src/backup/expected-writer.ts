/** What an automatic restore requires of a history's writers, so that it takes no other device's backup. */
import { parseInitialCluster } from "../config/bootstrap.ts";
import { type Config, options } from "../config/config.ts";
import { tokenDigest } from "../replication/raft/auto/protocol.ts";

export interface ExpectedWriter {
  readonly tokenDigest: string | undefined;
  /** Undefined if any name is accepted. */
  readonly memberNames?: readonly string[] | undefined;
}

/** For a member without data. Unrelated devices have the default token in common, so it identifies none. */
export function expectedWriterOf({ name, initialCluster, initialClusterToken }: Config): ExpectedWriter {
  const hasOwnToken = initialClusterToken !== options.initialClusterToken.default;
  return {
    tokenDigest: tokenDigest("backup", initialClusterToken),
    memberNames: hasOwnToken
      ? undefined
      : [...new Set([name, ...parseInitialCluster(initialCluster).keys()])],
  };
}
