/** A temporary PostgreSQL server with default durability, on the disk to be measured. */
import { dirname } from "node:path";
import { PostgresServer } from "../test/framework/postgres.ts";
import type { Context } from "./context.ts";

/** @throws Error that names the package to install if PostgreSQL is missing. */
export const startPostgres = ({ dir }: Context): Promise<PostgresServer> =>
  PostgresServer.start({
    dir: dirname(dir),
    // kine opens a connection per concurrent request, and 100 callers can exceed the default of 100.
    settings: { fsync: "on", wal_keep_size: "0", max_connections: "200" },
  });

/** Runs `body` with the URL of the server's database, and then removes what it has stored there. */
export async function withDatabase<T>(server: PostgresServer, body: (url: string) => Promise<T>): Promise<T> {
  try {
    return await body(server.url());
  } finally {
    // Otherwise autovacuum and the next checkpoint would slow down the next measurement.
    await server.sql("DROP SCHEMA IF EXISTS etclite CASCADE; DROP TABLE IF EXISTS kine");
    await server.sql("CHECKPOINT");
  }
}
