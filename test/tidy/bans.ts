/** Banned constructs. Each ban has a pattern, a scope and a reason. */
import { pureDirs } from "./layers.ts";
import { at, codeOf, inSrc, isGenerated, isTest, isTypeScript, layerDir, type Source } from "./sources.ts";

interface Ban {
  readonly pattern: RegExp;
  readonly why: string;
  readonly where: (source: Source) => boolean;
  /**
   * What the pattern is matched against: code without strings and comments, code without comments, or the
   * full text.
   */
  readonly in: "code" | "code and strings" | "text";
}

const ours = (source: Source): boolean => isTypeScript(source) && !isGenerated(source);
const product = (source: Source): boolean => ours(source) && inSrc(source) && !isTest(source);
const pure = (source: Source): boolean =>
  product(source) && pureDirs.includes(layerDir(source.path) as string);
const productOutsideRuntime = (source: Source): boolean =>
  product(source) && layerDir(source.path) !== "runtime";
const outsideRuntime = (source: Source): boolean => ours(source) && layerDir(source.path) !== "runtime";

// The patterns are split so that this file does not match them. /home/nonroot is allowed because it belongs
// to the base image used in docs/deploy.
const machinePaths = new RegExp(
  [
    "(?<![\\w.-])/(?:ro" + "ot|wo" + "rk)/",
    "/t" + "mp/(?:anchors|ref|brief)",
    "/ho" + "me/(?!nonroot)[a-z]",
  ].join("|"),
);
const packageHosts = new RegExp(
  ["registry\\.npm" + "js\\.org", "proxy\\.go" + "lang\\.org", "py" + "pi\\.org", "repo1?\\.ma" + "ven"].join(
    "|",
  ),
);

export const bans: readonly Ban[] = [
  {
    pattern: /\bDate\.now\b|\bnew Date\(\s*\)/,
    why: "time comes in as an argument",
    where: pure,
    in: "code",
  },
  { pattern: /\bperformance\.now\b/, why: "time comes in as an argument", where: pure, in: "code" },
  { pattern: /\bMath\.random\b/, why: "randomness comes in as an argument", where: pure, in: "code" },
  { pattern: /"node:/, why: "a pure folder imports no node module", where: pure, in: "code and strings" },
  {
    pattern: /\basync\b|\bawait\b|\bPromise\b|\bqueueMicrotask\b/,
    why: "a pure folder has no promises",
    where: pure,
    in: "code",
  },
  { pattern: /\bconsole\./, why: "the product logs through its logger", where: product, in: "code" },
  { pattern: /^[ \t]*export default\b/m, why: "exports have names", where: ours, in: "code" },
  {
    pattern: /^[ \t]*(?:export )?(?:declare )?(?:const )?enum \w/m,
    why: "types are erased, so no enum",
    where: ours,
    in: "code",
  },
  {
    pattern: /^[ \t]*(?:export )?(?:declare )?namespace \w/m,
    why: "types are erased, so no namespace",
    where: ours,
    in: "code",
  },
  {
    pattern: /^[ \t]*private (?!constructor\b)/m,
    why: "private members have names with #",
    where: ours,
    in: "code",
  },
  {
    pattern: /\b(?:it|test|describe|suite|t)\.(?:only|skip|todo)\b|[{,]\s*(?:only|skip|todo): /,
    why: "every test runs",
    where: (source) => /\.test\.ts$/.test(source.path),
    in: "code",
  },
  {
    pattern: /\b(?:Bun|Deno)\.[a-z]/,
    why: "globals of one runtime stay in src/runtime",
    where: outsideRuntime,
    in: "code",
  },
  {
    pattern: /\bmkdir(?:Sync)?\(/,
    why: "a loss of power takes such a folder with all that is in it; nodeDisk.makeDir syncs the folders above",
    where: productOutsideRuntime,
    in: "code",
  },
  { pattern: machinePaths, why: "a path of one machine", where: () => true, in: "text" },
  { pattern: packageHosts, why: "a package host", where: () => true, in: "text" },
];

export function broken(sources: readonly Source[]): string[] {
  return sources.flatMap((source) => {
    const mine = bans.filter((ban) => ban.where(source));
    if (mine.length === 0) return [];
    const views = {
      text: source.text,
      code: isTypeScript(source) ? codeOf(source.text, { keepStrings: false }) : source.text,
      "code and strings": isTypeScript(source) ? codeOf(source.text, { keepStrings: true }) : source.text,
    };
    return mine.flatMap((ban) => {
      const match = ban.pattern.exec(views[ban.in]);
      return match ? [at(source, match.index, `${match[0].trim()}: ${ban.why}`)] : [];
    });
  });
}

/** Reports directories with generic names such as `utils`. */
export function emptyNames(sources: readonly Source[]): string[] {
  const bad = sources.filter((s) => /(^|\/)(utils?|helpers?|common|misc)\//.test(s.path) && inSrc(s));
  return bad.map((s) => `${s.path}: a folder name that does not say what it holds`);
}
