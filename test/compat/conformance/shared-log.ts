/** Runs etcd's tests/common on a shared log: the `etcd` that the tests start, and the tests that cannot pass. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { PostgresServer } from "../../framework/postgres.ts";

const noMemberAdd = "members join by starting with the same --shared-log, so MemberAdd is rejected";
const noQuorumCheck = "a removal endangers no quorum, so it is not rejected as unhealthy";

/** The reason for each test or subtest that must fail, with all of its own subtests. */
export const sharedLogFailures: Readonly<Record<string, string>> = {
  TestAuthMemberAdd: noMemberAdd,
  TestMemberAdd: noMemberAdd,
  "TestKVGetNoQuorum/Linearizable": "one of three members is enough, so the read succeeds",
  "TestMemberRemove/StrictReconfigCheck/NoWaitForQuorum/PeerTLS_and_ClientTLS": noQuorumCheck,
  "TestMemberRemove/StrictReconfigCheck/NoWaitForQuorum/PeerAutoTLS_and_ClientAutoTLS": noQuorumCheck,
};

/**
 * Starts PostgreSQL, and returns the path of a script that runs `binary` on it. The members of one test cluster have
 * sibling data directories, so their parent selects the schema.
 */
export async function wrapWithSharedLog(binary: string, dir: string): Promise<string> {
  const server = await PostgresServer.start();
  const path = join(dir, "etcd-on-shared-log");
  const script = `#!/bin/sh
for argument; do
  case $argument in --data-dir=*)
    schema=$(dirname "\${argument#*=}" | cksum | tr ' ' _)
    set -- "$@" '--shared-log=${server.url()}&schema='"$schema"
  esac
done
exec '${binary.replaceAll("'", "'\\''")}' "$@"
`;
  writeFileSync(path, script, { mode: 0o755 });
  return path;
}
