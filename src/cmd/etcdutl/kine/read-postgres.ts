/** Reads kine's PostgreSQL database over the shared log's connection code. */
import { formatPostgresHost, type PostgresUrl, parseSharedLogUrl } from "../../../config/shared-log-url.ts";
import type { Logger } from "../../../lib/logger.ts";
import { LogStoreError } from "../../../replication/shared-log/log-store.ts";
import { PrimaryConnection } from "../../../replication/shared-log/postgres/primary-connection.ts";
import type { KineSource } from "./kine-table.ts";

/** Limit for connecting. A statement may take ten times as long. */
const timeoutMs = 30_000;

const columns = {
  // kine sends keys without converting them to the database's encoding.
  key: "convert_to(name, getdatabaseencoding())",
  value: "value",
  valueBytes: "octet_length(value)",
};

/**
 * `endpoint` is kine's URL. `passwordFile` may be empty.
 * @throws Error if the URL is invalid. No message of this function or of the source contains the password.
 */
export function postgresSource(endpoint: string, passwordFile: string, logger: Logger): KineSource {
  const { url, searchPath } = parseEndpoint(endpoint);
  const location = `postgres://${url.hosts.map(formatPostgresHost).join(",")}/${url.database}`;
  return async (use) => {
    const connection = new PrimaryConnection({ url, passwordFile, timeoutMs, logger, onlyReads: true });
    try {
      return await connection.transaction(
        "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY",
        async (query) => {
          if (searchPath !== undefined)
            await query("SELECT set_config('search_path', $1, true)", [searchPath]);
          if ((await query("SELECT WHERE to_regclass('kine') IS NOT NULL")).count === 0) {
            throw new Error(
              `${location} has no table named kine; check the database, and add search_path=SCHEMA to the URL ` +
                "if the table is not in the user's default schema",
            );
          }
          return await use({
            location,
            columns,
            query: async (sql) => (await query<Record<string, unknown>>(sql)).rows,
          });
        },
      );
    } catch (cause) {
      if (!(cause instanceof LogStoreError)) throw cause;
      throw new Error(withOwnFlags(cause.message.replace(connection.displayName, () => location)), { cause });
    } finally {
      await connection.close();
    }
  };
}

/**
 * Like kine, defaults to the database "kubernetes", converts its name to lower case, and accepts
 * `search_path`.
 */
function parseEndpoint(endpoint: string): { url: PostgresUrl; searchPath: string | undefined } {
  const [, server, path, query = ""] = /^(\w+:\/\/[^/?]*)\/?([^?]*)\??(.*)$/s.exec(endpoint)!;
  const others = query.split("&").filter((pair) => !/^(?:search_path|schema)=/.test(pair));
  const parameters = new URLSearchParams(query);
  try {
    const url = parseSharedLogUrl(`${server}/${path || "kubernetes"}?${others.join("&")}`);
    return {
      url: { ...url, database: url.database.toLowerCase(), schema: "import-kine" },
      searchPath: parameters.get("search_path") ?? parameters.get("schema") ?? undefined,
    };
  } catch (cause) {
    throw new Error(`--from: ${withOwnFlags((cause as Error).message)}`);
  }
}

/** The connection code names the server's flags in its hints. */
function withOwnFlags(hint: string): string {
  return hint
    .replaceAll("--shared-log-password-file", "--password-file")
    .replaceAll("--shared-log", "--from");
}
