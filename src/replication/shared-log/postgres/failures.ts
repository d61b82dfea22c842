/** Classifies the errors of PostgreSQL, PgBouncer and the network. */

import pg from "pg";
import { LogStoreError } from "../log-store.ts";

export const permanent = (message: string): LogStoreError =>
  new LogStoreError(message, { isPermanent: true });
export const transient = (message: string): LogStoreError =>
  new LogStoreError(message, { isPermanent: false });

/** The remedy for each SQLSTATE after which a retry cannot succeed. */
const remedies: Readonly<Record<string, string>> = {
  "28000": "check the user in --shared-log and the server's pg_hba.conf",
  "28P01": "check the user and the password",
  "3D000": "create the database, or correct --shared-log",
  "42501": "GRANT the missing privilege to the user",
  "42P01": "the log's tables do not exist; restore the database, or correct --shared-log",
  "42P10": "a table of the log lacks its primary key; let the restore finish, or add the key",
  "42703": "the schema does not hold a log that this version can use",
};

/**
 * The SQLSTATE that PostgreSQL would have used, because PgBouncer reports everything as a protocol violation.
 */
function sqlState({ code = "", message }: pg.DatabaseError): string {
  if (code !== "08P01") return code;
  if (/authentication failed|no such user|SSL required/.test(message)) return "28P01";
  return /^no such database|^database .* does not exist/.test(message) ? "3D000" : code;
}

/** Converts any error. The message does not name the store yet. */
export function classify(cause: unknown): LogStoreError {
  if (cause instanceof LogStoreError) return cause;
  if (cause instanceof pg.DatabaseError) {
    const remedy = remedies[sqlState(cause)];
    const text = `${cause.message} (SQLSTATE ${cause.code})`;
    return remedy === undefined ? transient(text) : permanent(`${text}; ${remedy}`);
  }
  const { code, message } = cause as NodeJS.ErrnoException;
  if (/^ERR_SSL_.*ALERT_.*(?:CERTIFICATE|UNKNOWN_CA|PROTOCOL_VERSION)/.test(String(code))) {
    return permanent(`the server rejected the TLS handshake (${code}); check sslcert and sslkey`);
  }
  return transient(message || String(code));
}

/** Whether the connection was lost, as opposed to a statement having been rejected. */
export function isDisconnect(cause: unknown): boolean {
  if (cause instanceof pg.DatabaseError) return /^(?:08|57P)/.test(cause.code ?? "");
  return !(cause instanceof LogStoreError);
}
