/** Reads the verbose output of a Go test, and compares its verdicts with the expected ones. */

type Verdict = "pass" | "skip" | "fail";

/** Tests that do not simply pass, for one reason. */
export type Expectation = {
  /** Names of tests, or paths of subtests. A name includes all subtests below it. */
  readonly tests: readonly string[];
  /**
   * - `fail`, `skip`: any other verdict fails the suite. A skipped test skips itself.
   * - `pass or fail`, `pass or skip`: the verdict depends on the host or on an option.
   * - `omit`: the test is not run.
   */
  readonly outcome: "fail" | "skip" | "pass or fail" | "pass or skip" | "omit";
  /** Text that the output must contain if the test fails, so that a failure for another reason is noticed. */
  readonly message?: string;
} & (
  | { readonly reason: string }
  | {
      /**
       * The first cell of a row in docs/reference/differences.md, or the start of a paragraph or list item
       * there.
       */
      readonly difference: string;
    }
);

interface TestResult {
  readonly path: string;
  readonly verdict: Verdict;
}

export interface Comparison {
  /** The verdict of the test, which is `fail` if any subtest failed. */
  readonly verdict: Verdict;
  readonly subtests: readonly TestResult[];
  /** The reasons of the expectations that apply to the test or to its subtests. */
  readonly reasons: readonly string[];
  /** Each difference from the expectations. The test conforms if there are none. */
  readonly surprises: readonly string[];
  /** Whether a test or subtest passed that must not. */
  readonly hasUnexpectedPass: boolean;
}

const isWithin = (path: string, parent: string): boolean => `${path}/`.startsWith(`${parent}/`);

export function reasonOf(expectation: Expectation): string {
  return "reason" in expectation ? expectation.reason : `differences.md: ${expectation.difference}`;
}

/** Returns the expectation for a test or subtest, or undefined if it must pass. */
export function expectationOf(path: string, expectations: readonly Expectation[]): Expectation | undefined {
  return expectations.find(({ tests }) => tests.some((listed) => isWithin(path, listed)));
}

/** Returns the listed paths that belong to none of the existing tests. */
export function unknownTests(names: readonly string[], expectations: readonly Expectation[]): string[] {
  return expectations
    .flatMap(({ tests }) => tests)
    .filter((listed) => !names.some((name) => isWithin(listed, name)));
}

/** Compares the output of a process that ran the test `name` with the expectations. */
export function compareResults(
  name: string,
  output: string,
  expectations: readonly Expectation[],
): Comparison {
  const { verdict, results } = parseResults(name, output);
  const decisive = results.filter((result) => isDecisive(result, results));
  const unexpected = decisive.filter((result) => !isExpected(result, name, expectations));
  const surprises = unexpected.map(({ path, verdict }) => `${path}: unexpected ${verdict}`);

  const relevant = expectations.filter(({ tests }) => tests.some((listed) => isWithin(listed, name)));
  for (const { tests, outcome, message } of relevant) {
    for (const listed of tests.filter((path) => isWithin(path, name))) {
      const verdicts = decisive.filter(({ path }) => isWithin(path, listed)).map((result) => result.verdict);
      const hasFailed = verdicts.includes("fail");
      const lacksMessage = hasFailed && message !== undefined && !output.includes(message);
      const lacksFailure = outcome === "fail" && !hasFailed && !verdicts.includes("pass");

      if (verdicts.length === 0) surprises.push(`${listed}: is listed, but did not run`);
      else if (lacksFailure) surprises.push(`${listed}: is listed as a failure, but was skipped`);
      else if (lacksMessage) surprises.push(`${listed}: failed without the message "${message}"`);
    }
  }

  return {
    verdict,
    subtests: results.filter(({ path }) => path !== name),
    reasons: relevant.map(reasonOf),
    surprises,
    hasUnexpectedPass: unexpected.some((result) => result.verdict === "pass"),
  };
}

/**
 * The exit status is ignored, because etcd's framework also fails the process for its own leaked goroutines.
 * A test that prints no verdict has crashed or timed out.
 */
function parseResults(name: string, output: string): { verdict: Verdict; results: TestResult[] } {
  const results = [...output.matchAll(/--- (PASS|SKIP|FAIL): (\S+) \(\d/g)]
    .map(([, label, path]) => ({ path: path!, verdict: label!.toLowerCase() as Verdict }))
    .filter(({ path }) => isWithin(path, name));

  const own = results.find(({ path }) => path === name);
  if (own !== undefined) return { verdict: own.verdict, results };
  return { verdict: "fail", results: [{ path: name, verdict: "fail" }] };
}

/** Whether a result adds to those of its subtests: it has none, or it failed although none of them did. */
function isDecisive(result: TestResult, all: readonly TestResult[]): boolean {
  const subtests = all.filter(({ path }) => path.startsWith(`${result.path}/`));
  if (result.verdict === "fail") return subtests.every(({ verdict }) => verdict !== "fail");
  return subtests.length === 0;
}

function isExpected(
  { path, verdict }: TestResult,
  name: string,
  expectations: readonly Expectation[],
): boolean {
  // Tables of subtests skip the combinations that do not apply, so only the skip of a complete test must be
  // listed.
  const isSkippedSubtest = verdict === "skip" && path !== name;
  if (isSkippedSubtest) return true;

  const outcome = expectationOf(path, expectations)?.outcome ?? "pass";
  return outcome.split(" or ").includes(verdict);
}
