/** A logger that discards all output. */
import type { Logger } from "../logger.ts";

export const silentLogger: Logger = {
  enabled: () => false,
  debug() {},
  info() {},
  warn() {},
  error() {},
  fatal() {},
  at: () => silentLogger,
  named: () => silentLogger,
};
