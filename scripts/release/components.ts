/** The third-party components of an executable: the bundled npm packages, Bun, and Bun's own libraries. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import schema from "../../src/console/kubernetes/schema.json" with { type: "json" };
import { consoleInputs } from "../console.ts";
import { root } from "./paths.ts";

export interface Component {
  readonly name: string;
  readonly version: string;
  /** An SPDX expression, or free text if there is none. */
  readonly licence: string;
  /** The licence text that must be redistributed. */
  readonly text: string;
  readonly purl: string;
  /** The package's SHA-512 in base64, if the lock file has it. */
  readonly sha512?: string;
}

interface LockFile {
  readonly packages: Readonly<Record<string, { readonly integrity?: string }>>;
}

/**
 * Lists the packages in a build, according to the bundler's metafiles. The console is bundled separately and appears
 * there as one generated file, so its packages are added.
 */
export function bundledPackages(...metafiles: readonly string[]): Component[] {
  const inputs = metafiles.flatMap((path) =>
    Object.keys((JSON.parse(readFileSync(path, "utf8")) as { inputs: object }).inputs),
  );
  const lock = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")) as LockFile;
  const dirs = [...inputs, ...consoleInputs()].map(
    (path) => /.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0],
  );
  const distinct = [...new Set(dirs)].filter((dir) => dir !== undefined);
  const packages = distinct.map((dir) => packageIn(dir.slice(dir.indexOf("node_modules/")), lock));
  return [...packages, ...schema.modules.map(kubernetesModule)].sort(byName);
}

/** A Go module from which the console's table of Kubernetes field names is derived. */
function kubernetesModule(name: string): Component {
  // etclite has the same licence.
  const text = `${schema.notice}\n\n${readFileSync(join(root, "LICENSE"), "utf8").trim()}`;
  return {
    name,
    version: schema.version,
    licence: "Apache-2.0",
    text,
    purl: `pkg:golang/${name}@${schema.version}`,
  };
}

const byName = (a: Component, b: Component): number => (a.name < b.name ? -1 : 1);

function packageIn(dir: string, lock: LockFile): Component {
  const path = join(root, dir);
  const { name, version, license } = JSON.parse(readFileSync(join(path, "package.json"), "utf8")) as {
    name: string;
    version: string;
    license?: string;
  };
  const integrity = lock.packages[dir]?.integrity;
  return {
    name,
    version,
    licence: license ?? "no licence declared",
    text: licenceText(path),
    purl: `pkg:npm/${name.replace("@", "%40")}@${version}`,
    ...(integrity?.startsWith("sha512-") ? { sha512: integrity.slice("sha512-".length) } : {}),
  };
}

function licenceText(dir: string): string {
  const files = existsSync(dir) ? readdirSync(dir) : [];
  const wanted = files.filter((name) => /^(licen[cs]e|copying|notice)/i.test(name)).sort();
  if (wanted.length === 0 && files.includes("README.md")) {
    // Some packages, such as pgpass, have their licence only in the last section of the README.
    const readme = readFileSync(join(dir, "README.md"), "utf8");
    return /^#+ *licen[cs]e\s*\n(.*copyright.*)/ims.exec(readme)?.[1]?.trim() ?? "";
  }
  return wanted.map((name) => readFileSync(join(dir, name), "utf8").trim()).join("\n\n");
}

/** The libraries linked into Bun and their licences, from Bun's own list. */
const inBun: readonly (readonly [string, string])[] = [
  ["JavaScriptCore and parts of WebKit", "LGPL-2.0-or-later, BSD-2-Clause"],
  ["BoringSSL", "Apache-2.0, ISC, OpenSSL"],
  ["brotli", "MIT"],
  ["libarchive", "BSD-2-Clause and others"],
  ["lol-html", "BSD-3-Clause"],
  ["ls-hpack, ls-qpack, lsquic", "MIT, BSD-3-Clause"],
  ["mimalloc", "MIT"],
  ["picohttpparser", "MIT or Artistic-1.0-Perl"],
  ["zstd", "BSD-3-Clause or GPL-2.0-only"],
  ["simdutf, highway", "Apache-2.0"],
  ["tinycc", "LGPL-2.1-only"],
  ["uSockets, uWebSockets", "Apache-2.0"],
  ["zlib-ng", "Zlib"],
  ["c-ares", "MIT"],
  ["ICU", "Unicode-3.0"],
  ["libbase64", "BSD-2-Clause"],
  ["libuv (on Windows)", "MIT"],
  ["libdeflate", "MIT"],
  ["libjpeg-turbo", "IJG, BSD-3-Clause, Zlib"],
  ["libspng", "BSD-2-Clause"],
  ["libwebp", "BSD-3-Clause"],
  ["SQLite", "public domain"],
  ["uucode", "MIT"],
  ["parts of TigerBeetle and of LLVM's libc++abi", "Apache-2.0"],
  ["acorn, browserify's packages for Node's modules", "MIT"],
];

/** Describes Bun, which is embedded in every executable. */
export function bun(): Component {
  const { version } = JSON.parse(readFileSync(join(root, "node_modules/bun/package.json"), "utf8")) as {
    version: string;
  };
  const width = Math.max(...inBun.map(([name]) => name.length));
  const list = inBun.map(([name, licence]) => `  ${name.padEnd(width)}  ${licence}`).join("\n");
  return {
    name: "bun",
    version,
    licence: "MIT",
    text: [
      "The executable embeds the Bun runtime (MIT, https://bun.sh), which is linked with:",
      list,
      "Their licence texts are in Bun's sources (https://github.com/oven-sh/bun, LICENSE.md). JavaScriptCore and tinycc are under",
      "the LGPL. To modify them, build Bun with your changes as its LICENSE.md describes, then build etclite",
      "with that Bun (`bun compile.ts`). All of etclite's source code is open.",
    ].join("\n\n"),
    purl: `pkg:npm/bun@${version}`,
  };
}
