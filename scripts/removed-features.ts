/**
 * The parts of Bun that the executable omits, under the names of `compile.trim.remove`. Bun cannot prove that
 * they are unused, because some code passes `globalThis` around.
 *
 * A call to a removed API compiles, and throws ERR_FEATURE_REMOVED at run time. Each feature therefore lists
 * how code reaches it, and test/tidy/removed-features.test.ts searches the bundled code for that.
 */

export interface Feature {
  /** Its properties of the global `Bun`, which the module "bun" also exports. */
  readonly properties?: readonly string[];
  /** Matches code that reaches it without `Bun`. */
  readonly code?: RegExp;
}

export const removedFeatures: Readonly<Record<string, Feature>> = {
  archive: { properties: ["Archive"] },
  bundler: { properties: ["build", "Transpiler"] },
  color: { properties: ["color"] },
  cron: { properties: ["cron"] },
  csrf: { properties: ["CSRF"] },
  "fs-router": { properties: ["FileSystemRouter"] },
  "html-rewriter": { code: /\bHTMLRewriter\b/ },
  http3: { code: /"node:quic"|protocol: "(?:http3|h3)"/ },
  image: { properties: ["Image"] },
  json5: { properties: ["JSON5"] },
  jsonc: { properties: ["JSONC"] },
  jsonl: { properties: ["JSONL"] },
  markdown: { properties: ["markdown"] },
  "native-addons": { code: /\bprocess\.dlopen\b|\.node["`]/ },
  password: { properties: ["password"] },
  plugin: { properties: ["plugin"] },
  redis: { properties: ["redis", "RedisClient"] },
  s3: { properties: ["s3", "S3Client"] },
  secrets: { properties: ["secrets"] },
  semver: { properties: ["semver"] },
  // Bun builds the servers of node:http and node:https on this feature.
  serve: {
    properties: ["serve"],
    code: /^(?=.*"(?:node:)?https?"[;)])(?=.*(?:\bcreateServer\b|\bServer\d*\())/s,
  },
  shell: { properties: ["$"] },
  sql: { properties: ["sql", "SQL", "postgres"] },
  temporal: { code: /\bTemporal\b|\btoTemporalInstant\b/ },
  terminal: { properties: ["Terminal", "terminal"] },
  test: { code: /"(?:bun|node):test\b/ },
  toml: { properties: ["TOML"] },
  webview: { properties: ["WebView"] },
  xml: { properties: ["XML"] },
  yaml: { properties: ["YAML"] },
};

/** What machine code omits as well. It would interpret only code that is created at run time. */
export const removedFromAot: Readonly<Record<string, Feature>> = {
  // `eval` and `Function` throw in every build, which disallows code generation from strings.
  interpreter: { code: /"(?:node:)?vm"|\beval: true\b/ },
};
