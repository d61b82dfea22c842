/** etcdctl's diagnostic log: zap-style JSON lines on stderr, which existing scripts know how to filter. */
import { createLogger, type Logger } from "../../lib/logger.ts";
import { localZone, preciseWallMs } from "../../runtime/wall-clock.ts";
import type { CtlIo } from "./io.ts";

export function loggerTo(io: CtlIo): Logger {
  return createLogger({
    sink: { write: (line) => io.err(line) },
    wallMs: preciseWallMs,
    zone: localZone,
    format: "json",
    caller: "etcdctl",
  });
}
