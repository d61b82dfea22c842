/** Runs etcd's tests/common on a shared log, through a script that the tests start as `etcd`. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { owner, PostgresServer } from "../../framework/postgres.ts";

/**
 * Starts PostgreSQL, and returns the path of a script that runs `binary` on it. The members of one test
 * cluster have sibling data directories, so their parent selects the schema.
 */
export async function wrapWithSharedLog(binary: string, dir: string): Promise<string> {
  const server = await PostgresServer.start();
  // The tests have their own network, so they reach only the Unix socket.
  const url = `postgres://${owner}@:${server.port}/${owner}?host=${server.dir}`;
  const path = join(dir, "etcd-on-shared-log");
  const script = `#!/bin/sh
for argument; do
  case $argument in --data-dir=*)
    schema=$(dirname "\${argument#*=}" | cksum | tr ' ' _)
    set -- "$@" '--shared-log=${url}&schema='"$schema"
  esac
done
exec '${binary.replaceAll("'", "'\\''")}' "$@"
`;
  writeFileSync(path, script, { mode: 0o755 });
  return path;
}
