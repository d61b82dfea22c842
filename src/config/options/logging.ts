/** Logging options. `Config.logging` is their resolved form. */
import { bool, duration, integer, type OptionTable, set, text } from "../option.ts";

export const loggingOptions = {
  logger: text("logger", {
    default: "zap",
    help: "Logger implementation. Only 'zap' is supported.",
  }),
  logOutputs: set("log-outputs", {
    default: "default",
    help: "Log destinations: stderr (or 'default'), stdout, systemd/journal, or file paths.",
  }),
  logLevel: text("log-level", {
    default: "info",
    help: "Minimum log level: debug, info, warn, error, panic or fatal.",
  }),
  logFormat: text("log-format", {
    default: "json",
    help: "Log format: 'json', or 'console' for human-readable output.",
  }),
  enableLogRotation: bool("enable-log-rotation", {
    default: false,
    help: "Rotate the log file according to --log-rotation-config-json.",
  }),
  logRotationConfigJson: text("log-rotation-config-json", {
    default: '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
    help: "Log rotation settings: file size limit (maxsize, in MB) and retention of rotated files (maxage, in days; maxbackups).",
  }),
  warningUnaryRequestDurationMs: duration("warning-unary-request-duration", {
    default: 300,
    defaultText: "300ms",
    zeroIsDefault: true,
    help: "Log a warning if a unary request takes longer than this.",
  }),
  auditLog: text("audit-log", {
    default: "",
    isExtension: true,
    help: "Audit log file, with one JSON line per change: time, user, address and keys. Denied requests are logged to NAME.denied.EXT.",
  }),
  auditLogMaxMegabytes: integer("audit-log-maxsize", "uint32", {
    unit: "mebibytes",
    default: 100,
    isExtension: true,
    zeroIsDefault: true,
    help: "Size in MB at which the audit log is rotated.",
  }),
  auditLogMaxBackups: integer("audit-log-maxbackup", "uint32", {
    default: 10,
    isExtension: true,
    help: "Maximum number of rotated audit log files to retain (0: unlimited).",
  }),
  auditLogMaxAgeDays: integer("audit-log-maxage", "uint32", {
    unit: "days",
    default: 0,
    isExtension: true,
    help: "Delete rotated audit log files older than this many days (0: no age limit).",
  }),
} satisfies OptionTable;
