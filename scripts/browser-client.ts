/**
 * `bun scripts/browser-client.ts OUTFILE [ENTRY]` bundles the browser build of "etclite/client" into one ES module.
 * ENTRY selects another module, such as a test page that imports it.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./release/paths.ts";

/** The part of Bun's bundler API that is used here. Only the API, not the command line, can replace a module. */
interface Bundler {
  build(options: object): Promise<{ outputs: { text(): Promise<string> }[]; metafile: object }>;
}
interface Plugins {
  onResolve(filter: { filter: RegExp }, resolve: () => { path: string }): void;
}

const [outfile, entry = join(root, "src", "library", "client-browser.ts")] = process.argv.slice(2);
if (outfile === undefined) throw new Error("usage: bun scripts/browser-client.ts OUTFILE [ENTRY]");
const path = join(root, "src", "client", "web", "encoded-messages.ts");
const { build } = (await import("bun" as string)) as Bundler;
const { outputs, metafile } = await build({
  entrypoints: [entry],
  target: "browser",
  minify: true,
  metafile: true,
  // Reported by the test, instead of being replaced by polyfills.
  external: ["node:*"],
  plugins: [
    {
      name: "encoded messages",
      setup: (plugins: Plugins) =>
        plugins.onResolve({ filter: /^@bufbuild\/protobuf(\/wkt|\/codegenv2)?$/ }, () => ({ path })),
    },
  ],
});
writeFileSync(outfile, await outputs[0]!.text());
writeFileSync(`${outfile}.meta.json`, JSON.stringify(metafile));
