/** Common suite setup: command-line options, the binary under test and a temporary directory. */
import { type ParseArgsConfig, parseArgs } from "node:util";
import { commonHelp, commonOptions, scratchDir, serverBinary } from "./scratch.ts";

type Options = NonNullable<ParseArgsConfig["options"]>;

/** The parsed values of the common options and of the suite's `Own` options. */
type Values<Own extends Options> = ReturnType<
  typeof parseArgs<{ options: typeof commonOptions & Own }>
>["values"];

export interface Suite<Own extends Options> {
  readonly options: Values<Own>;
  /** The path of the server binary. */
  readonly binary: string;
  /** Temporary directory, removed on exit unless `--keep` is given. */
  readonly dir: string;
}

/**
 * Parses the command line. On `--help`, prints the usage followed by `help`, which describes the suite's own
 * options, and exits. Exits with status 2 if the server binary does not exist.
 */
export function setUpSuite<const Own extends Options = Record<never, never>>(
  name: string,
  own: Own = {} as Own,
  help = "",
): Suite<Own> {
  const { values } = parseArgs({
    options: { ...commonOptions, ...own, help: { type: "boolean", short: "h", default: false } },
  });
  const { server, dir, keep, help: wantsHelp } = values as Values<typeof commonOptions> & { help?: boolean };
  if (wantsHelp) {
    console.log(`usage: npm run suite -- ${name} [options]\n${commonHelp}${help === "" ? "" : `\n${help}`}`);
    process.exit(0);
  }
  const binary = serverBinary(server);
  return { options: values as Values<Own>, binary, dir: scratchDir(name, { dir, keep }) };
}
