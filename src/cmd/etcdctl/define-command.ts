/** Helpers for defining the command tree. */
import type { Command } from "../flags/command.ts";
import { CtlCall } from "./call.ts";
import type { StoreConnector } from "./connect.ts";
import type { ConnectionHints } from "./connection-hints.ts";
import type { CtlIo } from "./io.ts";

/** Resolves to the exit status; undefined means 0. */
type Handler = (call: CtlCall) => Promise<number | undefined>;

/** Creates a command's `run` function, which loads the handler on demand. */
export type Runner = (load: () => Promise<Handler>) => NonNullable<Command["run"]>;

export function runnerFor(
  io: CtlIo,
  connectionHints: ConnectionHints,
  connectStore?: StoreConnector,
): Runner {
  return (load) => async (call) =>
    (await (await load())(new CtlCall(call, io, connectionHints, connectStore))) ?? 0;
}
