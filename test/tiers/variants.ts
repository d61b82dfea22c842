/**
 * The runs of a suite that belong to its tier. A suite lists them in `variants.json`, beside its entry file.
 * Without that file, it runs once on the binary, with its defaults.
 */
import { existsSync, readFileSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import { z } from "zod";
import { repository } from "../framework/paths.ts";
import { suites } from "../framework/suites.ts";

type SuiteTier = "compat" | "e2e" | "robustness";

const tierByDirectory: Readonly<Record<string, SuiteTier>> = {
  compat: "compat",
  e2e: "e2e",
  release: "e2e",
  robustness: "robustness",
  sim: "robustness",
  fuzz: "robustness",
};

const variantSchema = z.strictObject({
  /** The suite's options, separated by spaces. No shell reads them. */
  args: z.string().default(""),
  /**
   * Options that the nightly workflow adds, usually for a longer search. The last value of an option applies.
   */
  nightlyArgs: z.string().default(""),
  /**
   * What the run tests. Simulations and model checkers run the "source" of the work tree, and "release files"
   * are those in dist/release. The others receive a binary as `--server`.
   */
  subject: z.enum(["binary", "JIT binary", "source and binary", "source", "release files"]).default("binary"),
  /**
   * The `exclusive` variants run first, with nothing beside them: their verdict depends on how the CPU is
   * shared. Those that need a fast response from the host follow, `alone`. Meanwhile, the `background`
   * variants, which only compute, run at the lowest priority: one at a time, and one per core once nothing
   * else runs. Then the others share the host, and the `long` ones start first. A `nightly` variant is too
   * slow for a tier, and runs only in that workflow.
   */
  schedule: z.enum(["exclusive", "alone", "background", "long", "nightly"]).optional(),
  /** Whether the run may leave a corrupt database behind on purpose. If not, it gets `--check-stores`. */
  corruptsData: z.boolean().optional(),
  /** Whether the run calls `pack`. The package is then built once, before any variant starts. */
  usesPackage: z.boolean().optional(),
});

export interface Variant extends z.infer<typeof variantSchema> {
  readonly suite: string;
  readonly tier: SuiteTier;
  /** Unique: the suite and its options, such as `faults --minutes 2`, and a suffix for the JIT build. */
  readonly name: string;
}

/**
 * Returns the variants of every suite. @throws Error if a suite is in no tier, or its `variants.json` is
 * invalid.
 */
export function allVariants(): Variant[] {
  return [...suites].flatMap(([suite, entry]) => {
    const dir = dirname(entry);
    const tier = tierOf(dir);

    return variantsIn(dir).map((variant) => {
      const suffix = variant.subject === "JIT binary" ? " (JIT build)" : "";
      return { ...variant, suite, tier, name: wordsOf(suite, variant.args).join(" ") + suffix };
    });
  });
}

/** Returns the variants that the tier commands and `npm run prove` run. */
export const tierVariants = (): Variant[] => allVariants().filter(({ schedule }) => schedule !== "nightly");

/** Splits each text at spaces. */
export const wordsOf = (...texts: string[]): string[] => texts.join(" ").split(" ").filter(Boolean);

export const takesBinary = ({ subject }: Variant): boolean => subject.endsWith("binary");

function tierOf(dir: string): SuiteTier {
  const [group = ""] = relative(join(repository, "test"), dir).split(sep);
  const tier = tierByDirectory[group];
  if (tier !== undefined) return tier;

  throw new Error(`${dir} is in no tier: move it below test/{${Object.keys(tierByDirectory)}}`);
}

function variantsIn(dir: string): z.infer<typeof variantSchema>[] {
  const file = join(dir, "variants.json");
  const listed = existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : [{}];

  const parsed = z.array(variantSchema).nonempty().safeParse(listed);
  if (!parsed.success) throw new Error(`${file} is invalid:\n${z.prettifyError(parsed.error)}`);
  return parsed.data;
}
