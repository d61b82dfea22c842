/** Runs the commands of "Backups and restores" in docs/operations/shared-log.md against a test server. */
import { CodeBlocks } from "./document-session.ts";
import { mustExec } from "./exec.ts";
import { type PostgresServer, postgresBinDir } from "./postgres.ts";

export interface RestoreSite {
  readonly server: PostgresServer;
  readonly schema: string;
  /** The server binary. */
  readonly binary: string;
  /** Receives the dump. */
  readonly dir: string;
}

/** Runs the block that contains `step`. */
export async function runRestoreStep(
  step: "pg_dump" | "pg_restore" | "utl mark-restored",
  { server, schema, binary, dir }: RestoreSite,
): Promise<void> {
  const block = new CodeBlocks("docs/operations/shared-log.md")
    .take(step)
    .replace("db.example.com", "127.0.0.1")
    .replace("--schema etclite", `--schema ${schema}`);
  const script = `etclite() { "$binary" "$@"; }\ncp "$passwordFile" password\n${block}`;
  const env = {
    PATH: `${postgresBinDir()}:${process.env["PATH"]}`,
    PGPORT: String(server.port),
    url: server.url({ schema }),
    passwordFile: server.passwordFile,
    binary,
  };
  await mustExec("bash", ["-ec", script], { cwd: dir, env, timeoutMs: 120_000 });
}
