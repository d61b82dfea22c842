/**
 * Validates and resolves the logging settings. They are checked first, so that later errors can be logged.
 */
import { goQuote, goQuoteList } from "../lib/go-quote.ts";
import { logLevels, parseLogLevel } from "../lib/logger.ts";
import type { LogRotation } from "../runtime/logs/rotating-file.ts";
import { ConfigError, type FieldName, type LoggingSettings, type Notice, type Settings } from "./config.ts";

const journal = "systemd/journal";
const streams = ["default", "stderr", "stdout"];

/**
 * Returns the resolved logging settings and the notices to log.
 * @throws ConfigError if a logging setting is invalid.
 */
export function checkLogging(settings: Settings): { logging: LoggingSettings; notices: Notice[] } {
  if (settings.logger === "capnslog") throw configError("logger", "--logger=capnslog is removed in v3.5");
  if (settings.logger !== "zap")
    throw configError("logger", `unknown logger option ${goQuote(settings.logger)}`);
  const outputs = settings.logOutputs.length === 0 ? ["default"] : settings.logOutputs;
  if (outputs.length > 1 && outputs.includes("default")) {
    throw configError("logOutputs", 'multi logoutput for "default" is not supported yet');
  }
  const rotation = settings.enableLogRotation
    ? { rotation: readRotation(outputs, settings.logRotationConfigJson) }
    : {};
  const level = parseLogLevel(settings.logLevel);
  // etcd panics here, so the exit status is that of a Go panic.
  if (!level) {
    const known = logLevels.join(", ");
    throw configError(
      "logLevel",
      `unrecognized level: ${goQuote(settings.logLevel)} (must be one of: ${known})`,
      2,
    );
  }
  const format = settings.logFormat === "" ? "json" : settings.logFormat;
  if (format !== "json" && format !== "console") {
    throw configError("logFormat", `unknown log format: ${format}, supported values json, console`);
  }
  const notices = outputs.includes(journal) ? [journalNotice(outputs)] : [];
  return { logging: { level, format, outputs: destinations(outputs), ...rotation }, notices };
}

const configError = (field: FieldName, message: string, exitStatus = 1): ConfigError =>
  new ConfigError(message, { exitStatus, settings: [field] });

function destinations(outputs: readonly string[]): readonly string[] {
  if (outputs.includes("/dev/null")) return Object.freeze(["/dev/null"]);
  const targets = outputs.map((output) => (output === "default" || output === journal ? "stderr" : output));
  return Object.freeze([...new Set(targets)].sort());
}

function journalNotice(outputs: readonly string[]): Notice {
  if (outputs.length > 1) {
    throw configError(
      "logOutputs",
      `running with systemd/journal but other '--log-outputs' values (${goQuoteList(outputs)}) are configured ` +
        "with 'default'; override 'default' value with something else",
    );
  }
  const message = "logging to stderr, which systemd forwards to the journal by default";
  return { level: "warn", message, fields: { "log-outputs": [journal] } };
}

function readRotation(outputs: readonly string[], json: string): LogRotation {
  const files = outputs.filter((output) => !streams.includes(output));
  if (files.length > 1 || (outputs.length === 1 && files.length === 0)) {
    throw configError(
      "logOutputs",
      "--log-outputs requires a single file path when --log-rotate-config-json is defined",
    );
  }
  let rotation: unknown;
  try {
    rotation = JSON.parse(json);
  } catch (cause) {
    throw configError(
      "logRotationConfigJson",
      `improperly formatted log rotation config: ${(cause as Error).message}`,
    );
  }
  const why = rotationError(rotation);
  if (why) throw configError("logRotationConfigJson", `invalid log rotation config: ${why}`);
  const fields: Readonly<Record<string, unknown>> = Object.fromEntries(
    Object.entries(rotation as object).map(([key, value]) => [key.toLowerCase(), value]),
  );
  const count = (name: string) => Math.max(0, (fields[name] as number | undefined) ?? 0);
  return Object.freeze({
    maxBytes: (count("maxsize") || defaultMaxMegabytes) * 1024 * 1024,
    maxAgeDays: count("maxage"),
    maxBackups: count("maxbackups"),
    localTime: fields["localtime"] === true,
    compress: fields["compress"] === true,
  });
}

/** Used when `maxsize` is 0 or omitted. */
const defaultMaxMegabytes = 100;

const rotationTypes: Readonly<Record<string, "number" | "boolean">> = {
  maxsize: "number",
  maxage: "number",
  maxbackups: "number",
  localtime: "boolean",
  compress: "boolean",
};

function rotationError(rotation: unknown): string | undefined {
  if (typeof rotation !== "object" || rotation === null || Array.isArray(rotation))
    return "expected an object";
  for (const [key, value] of Object.entries(rotation)) {
    const type = rotationTypes[key.toLowerCase()];
    const right = type === undefined || typeof value === type;
    if (!right || (type === "number" && !Number.isInteger(value))) {
      return `${key}: expected ${type === "number" ? "an integer" : "true or false"}`;
    }
  }
  return undefined;
}
