/** How each suite begins: what it was told, the program that it tests, and a folder for its files. */
import { type ParseArgsConfig, parseArgs } from "node:util";
import { commonHelp, commonOptions, scratchDir, serverProgram } from "./scratch.ts";

type Options = NonNullable<ParseArgsConfig["options"]>;

/** The values of the options that every suite takes and of those in `Own`. */
type Values<Own extends Options> = ReturnType<
  typeof parseArgs<{ options: typeof commonOptions & Own }>
>["values"];

export interface Suite<Own extends Options> {
  readonly options: Values<Own>;
  /** The path of the server program. */
  readonly program: string;
  /** Is removed when the process ends, unless `--keep` was given. */
  readonly folder: string;
}

/**
 * Reads the command line. `--help` prints `help`, the lines on the suite's own options, and ends the process. So does a
 * server program that is not there, with status 2.
 */
export function beginSuite<const Own extends Options = Record<never, never>>(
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
  const program = serverProgram(server);
  return { options: values as Values<Own>, program, folder: scratchDir(name, { dir, keep }) };
}
