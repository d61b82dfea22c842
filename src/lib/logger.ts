/**
 * Structured logging compatible with etcd's (zap), so that existing log tooling works: the same field names
 * and order, levels and formats. Output (`LogSink`) and time are injected.
 *
 * Lines are sampled as in etcd, except at the debug level. Unlike in zap, `caller` is the name of a component
 * (such as `raft`) rather than a file and line from the stack.
 */
import type { Clock } from "./clock.ts";
import { type LogFields, type LogRecord, type LogZone, lineEncoder } from "./log-encoding.ts";
import type { Problems } from "./problems.ts";
import { RepeatedWarnings } from "./repeated-warnings.ts";
import type { ServiceStatus } from "./service-status.ts";
import { withoutSecrets } from "./without-secrets.ts";

export type { LogFields } from "./log-encoding.ts";

/**
 * zap's levels, by increasing severity. `dpanic` and `panic` are accepted by `--log-level` but never emitted.
 */
export const logLevels = ["debug", "info", "warn", "error", "dpanic", "panic", "fatal"] as const;
export type LogLevel = (typeof logLevels)[number];

/** zap's encodings. */
const logFormats = ["json", "console"] as const;
export type LogFormat = (typeof logFormats)[number];

/**
 * The components of a server. The root logger is "server", and each component passes its own logger to its
 * parts.
 */
type Component =
  | "server"
  | "config"
  | "datadir"
  | "bootstrap"
  | "raft"
  | "wal"
  | "shared-log"
  | "peer"
  | "mvcc"
  | "lease"
  | "auth"
  | "corruption"
  | "backup"
  | "grpc"
  | "http"
  | "tls";

export interface Logger {
  /**
   * Set in a running member. Code that logs a lasting fault also lists it here, and removes it when it ends.
   */
  readonly problems?: Problems | undefined;
  /** Set under a service manager. Code that makes a start wait also reports the reason here. */
  readonly status?: ServiceStatus | undefined;
  /** Whether this level is logged. Check it before computing expensive fields. */
  enabled(level: LogLevel): boolean;
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  /**
   * Logs the last line before the process exits, and flushes it before returning. Does not exit the process.
   */
  fatal(message: string, fields?: LogFields): void;
  /** Resolves when the lines so far have been written or dropped. Undefined if no line is buffered. */
  written?(): Promise<void> | undefined;
  /** Returns a logger that sets the `caller` field. */
  at(caller: Component): Logger;
  /** Returns a logger that sets the `logger` field, for the lines on which etcd sets it. */
  named(name: string): Logger;
}

/** A destination for log lines. */
export interface LogSink {
  /**
   * Writes a line that includes its newline. An `urgent` line is kept when others are dropped. Never throws.
   */
  write(line: string, urgent: boolean): void;
  /** Set if the sink buffers lines. Resolves when they have been written or dropped, and never rejects. */
  flush?(): Promise<void>;
}

export interface LoggerOptions {
  readonly sink: LogSink;
  /** Unix time in milliseconds; the fractional part provides microseconds. */
  readonly wallMs: () => number;
  readonly level?: LogLevel;
  readonly format?: LogFormat;
  readonly caller?: string;
  /** The local time zone. Defaults to UTC. */
  readonly zone?: LogZone;
  /** If set, repeated warnings are summarized, except at the debug level. */
  readonly clock?: Pick<Clock, "after" | "monotonicMs">;
}

/** Parses a level as zap does: case-insensitively, with "warning" meaning "warn" and "" meaning "info". */
export function parseLogLevel(text: string): LogLevel | undefined {
  const word = text.toLowerCase();
  if (word === "") return "info";
  if (word === "warning") return "warn";
  return logLevels.find((level) => level === word);
}

/**
 * Of the lines with the same message in one second, this many are written, and then one in this many: zap's
 * default.
 */
const sampledAbove = 100;

export interface RootLogger extends Logger {
  /** Writes the pending summaries of repeated warnings. Call it before closing the sink. */
  flushSummaries(): void;
}

export function createLogger(options: LoggerOptions): RootLogger {
  const encode = lineEncoder(options.format ?? "json", options.zone);
  const threshold = logLevels.indexOf(options.level ?? "info");
  const write = (record: LogRecord, atMs = options.wallMs()) =>
    options.sink.write(withoutSecrets(withoutUrlPasswords(encode(record, atMs))), record.level === "fatal");
  const clock = options.level === "debug" ? undefined : options.clock;
  const warnings = clock && new RepeatedWarnings(clock, (record) => encode(record, 0), write);

  /** How often each message has occurred in `second`. */
  const counts = new Map<string, number>();
  let second = 0;
  const core: LoggerCore = {
    threshold,
    written: () => options.sink.flush?.(),
    emit(record) {
      const { level, message } = record;
      if (level === "warn" && warnings?.admit(record) === false) return;
      // The fatal line must be the last one.
      if (level === "fatal") warnings?.flush();

      const nowMs = options.wallMs();
      if (second !== Math.floor(nowMs / 1000)) counts.clear();
      second = Math.floor(nowMs / 1000);
      const count = level === "debug" ? 0 : (counts.get(message) ?? 0) + 1;
      if (count > 0) counts.set(message, count);
      if (count > sampledAbove && count % sampledAbove !== 0) return;
      write(record, nowMs);
    },
  };
  const logger = new LeveledLogger(core, options.caller ?? "", "");
  return Object.assign(logger, { flushSummaries: () => warnings?.flush() });
}

/** A member's URL may have `user:password@`, and may come from a flag, a peer, a client or the data. */
function withoutUrlPasswords(line: string): string {
  return line.includes("@") ? line.replace(/:\/\/[^/\s":]*:[^/\s"]*@/g, "://...@") : line;
}

interface LoggerCore {
  readonly threshold: number;
  emit(record: LogRecord): void;
  written(): Promise<void> | undefined;
}

const rank = Object.fromEntries(logLevels.map((level, at) => [level, at])) as Record<LogLevel, number>;

class LeveledLogger implements Logger {
  readonly #core: LoggerCore;
  readonly #caller: string;
  readonly #name: string;

  constructor(core: LoggerCore, caller: string, name: string) {
    this.#core = core;
    this.#caller = caller;
    this.#name = name;
  }

  enabled(level: LogLevel): boolean {
    return rank[level] >= this.#core.threshold;
  }
  debug(message: string, fields?: LogFields): void {
    this.#log("debug", message, fields);
  }
  info(message: string, fields?: LogFields): void {
    this.#log("info", message, fields);
  }
  warn(message: string, fields?: LogFields): void {
    this.#log("warn", message, fields);
  }
  error(message: string, fields?: LogFields): void {
    this.#log("error", message, fields);
  }
  fatal(message: string, fields?: LogFields): void {
    this.#log("fatal", message, fields);
  }
  written(): Promise<void> | undefined {
    return this.#core.written();
  }
  at(caller: Component): Logger {
    return new LeveledLogger(this.#core, caller, this.#name);
  }
  named(name: string): Logger {
    const full = this.#name === "" ? name : `${this.#name}.${name}`;
    return new LeveledLogger(this.#core, this.#caller, full);
  }

  #log(level: LogLevel, message: string, fields: LogFields = {}): void {
    if (rank[level] < this.#core.threshold) return;
    this.#core.emit({ level, logger: this.#name, caller: this.#caller, message, fields });
  }
}

/** A logger that discards all output. */
export const silentLogger: Logger = {
  enabled: () => false,
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
  fatal: () => {},
  at: () => silentLogger,
  named: () => silentLogger,
};

/** Returns a logger that carries `problems`, as do all loggers that derive from it. */
export const withProblems = (logger: Logger, problems: Problems): Logger =>
  carrying(logger, { problems, status: logger.status });

/** Returns a logger that carries `status`, as do all loggers that derive from it. */
export const withStatus = (logger: Logger, status: ServiceStatus): Logger =>
  carrying(logger, { problems: logger.problems, status });

const carrying = (logger: Logger, carried: Pick<Logger, "problems" | "status">): Logger => ({
  ...carried,
  enabled: logger.enabled.bind(logger),
  debug: logger.debug.bind(logger),
  info: logger.info.bind(logger),
  warn: logger.warn.bind(logger),
  error: logger.error.bind(logger),
  fatal: logger.fatal.bind(logger),
  written: () => logger.written?.(),
  at: (caller) => carrying(logger.at(caller), carried),
  named: (name) => carrying(logger.named(name), carried),
});
