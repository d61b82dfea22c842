/**
 * Runs the server from source on the current runtime, or runs the binary named by ETCLITE_PROGRAM if that is
 * set.
 */
import { join } from "node:path";
import { repository } from "./paths.ts";
import { type ServerOptions, ServerProcess } from "./server-process.ts";

const denoArgs = process.versions["deno"] === undefined ? [] : ["run", "-A", "--no-check"];
const binary = process.env["ETCLITE_PROGRAM"];

/** Returns the command that starts the server. */
export function sourceCommand(): Pick<ServerOptions, "binary" | "leadingArgs"> {
  if (binary !== undefined) return { binary };
  return { binary: process.execPath, leadingArgs: [...denoArgs, join(repository, "src/cmd/main.ts")] };
}

/** Starts a server and waits until it is healthy. */
export function startFromSource(
  options: Omit<ServerOptions, "binary" | "leadingArgs">,
): Promise<ServerProcess> {
  return ServerProcess.ready({ ...options, ...sourceCommand() });
}
