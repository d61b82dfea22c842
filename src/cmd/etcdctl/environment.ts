/** ETCDCTL_* environment variables, which supply the flags omitted from the command line. */
import type { Flag, FlagValues } from "../flags/flags.ts";
import { Exit, ExitCode, QuietExit } from "./exit.ts";
import type { CtlIo } from "./io.ts";

const prefix = "ETCDCTL_";
/** Read by `watch` itself. */
const watchNames = ["ETCDCTL_WATCH_KEY", "ETCDCTL_WATCH_RANGE_END"];
/** An etclite extension: the path of the context file. */
export const configVariable = "ETCDCTL_CONFIG";

export const variableOf = (flag: string): string => prefix + flag.toUpperCase().replaceAll("-", "_");

/**
 * Sets flags from environment variables and warns about unknown ones. As in etcdctl, setting both a flag and
 * its variable is fatal. `plainErrors` reports that as a plain message instead of etcdctl's log line.
 */
export async function applyEnvironment(
  flags: FlagValues,
  inherited: readonly Flag[],
  io: CtlIo,
  { isWatch, plainErrors }: { readonly isWatch: boolean; readonly plainErrors: boolean },
): Promise<void> {
  const { used, shadowed } = setFlags(flags, inherited, io);
  const readElsewhere = isWatch ? [configVariable, ...watchNames] : [configVariable];
  const isUnused = (name: string) =>
    name.startsWith(prefix) && !used.has(name) && !readElsewhere.includes(name);

  for (const name of Object.keys(io.env).filter(isUnused)) {
    if (shadowed.has(name) && plainErrors) {
      const flag = `--${name.slice(prefix.length).toLowerCase().replaceAll("_", "-")}`;
      throw new Exit(
        ExitCode.error,
        `both ${flag} and ${name} are set: omit the flag, or run \`unset ${name}\``,
      );
    }

    const { loggerTo } = await import("./log-line.ts");
    const logger = loggerTo(io);
    if (shadowed.has(name)) {
      logger.fatal(
        "conflicting environment variable is shadowed by corresponding command-line flag (either unset environment variable or disable flag))",
        { "environment-variable": name },
      );
      throw new QuietExit(1);
    }

    // etcdctl prints the value, but it may be a credential if the variable is a misspelled ETCDCTL_USER or
    // ETCDCTL_PASSWORD.
    const printed = /USER|PASS|TOKEN|SECRET/.test(name) ? "..." : io.env[name];
    logger.warn("unrecognized environment variable", { "environment-variable": `${name}=${printed}` });
  }
}

/**
 * Returns the names of the variables that have supplied a flag, and of those whose flag is on the command
 * line.
 */
function setFlags(flags: FlagValues, inherited: readonly Flag[], { env }: CtlIo) {
  const used = new Set<string>();
  const shadowed = new Set<string>();

  for (const flag of inherited) {
    const name = variableOf(flag.name);
    if (flags.isGiven(flag.name)) {
      shadowed.add(name);
      continue;
    }

    const value = env[name];
    if (!value) continue;

    used.add(name);
    try {
      flags.set(flag, value);
    } catch {
      // etcdctl ignores an invalid value, and existing scripts may depend on that.
    }
  }
  return { used, shadowed };
}
