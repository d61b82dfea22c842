/**
 * Runs the server from source on the current runtime. If ETCLITE_PROGRAM is set, runs that binary instead:
 * the integration tier builds one, because it starts faster.
 */
import { join } from "node:path";
import { repository } from "./paths.ts";
import { type ServerOptions, ServerProcess } from "./server-process.ts";

const denoArgs = process.versions["deno"] === undefined ? [] : ["run", "-A", "--no-check"];
const binary = process.env["ETCLITE_PROGRAM"];

export const sourceMain = join(repository, "src/cmd/main.ts");
/**
 * For Deno and Node, `.ci/run` sets ETCLITE_MAIN to the npm package's entry point, which loads faster than
 * the sources.
 */
const defaultMain = process.env["ETCLITE_MAIN"] ?? sourceMain;

/** A start from source takes about a second. Faster polling takes CPU time away from it. */
const pollIntervalMs = 50;

/** Returns the command that starts the server. A given `main` always runs on the current runtime. */
export function sourceCommand(main?: string): Pick<ServerOptions, "binary" | "leadingArgs"> {
  if (main === undefined && binary !== undefined) return { binary };
  return { binary: process.execPath, leadingArgs: [...denoArgs, main ?? defaultMain] };
}

/** Starts a server and waits until it is healthy. */
export async function startFromSource(
  options: Omit<ServerOptions, "binary" | "leadingArgs">,
): Promise<ServerProcess> {
  const server = await ServerProcess.start({ ...options, ...sourceCommand() });
  await server.ready(undefined, pollIntervalMs);
  return server;
}
