/**
 * Generates docs/reference/api.md from the npm package's type declarations: `npm run api-reference`. TypeDoc needs the
 * JavaScript API of TypeScript 5, so both are installed on demand and are not dependencies.
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./release/paths.ts";

const packages = ["typedoc@0.28.14", "typedoc-plugin-markdown@4.9.0", "typescript@5.9.3"];
const dir = join(root, ".scratch", "api-reference");
const run = (command: string, ...args: string[]) =>
  execFileSync(command, args, { cwd: dir, stdio: "inherit" });

const introduction = `# API reference

\`npm run api-reference\` generates this page from the type declarations of the npm package. [TypeScript client](../clients/typescript.md) and
[Embedding](../clients/embedding.md) are the guides. \`connect\` and the client's classes are exported by \`etclite/client\`. \`etclite\` exports the same
classes and the embedded server. The server describes its RPCs through [OpenAPI and gRPC reflection](../clients/http-api.md).
`;

mkdirSync(dir, { recursive: true });
const library = "../../dist/npm/types/src/library";
writeFileSync(
  join(dir, "api.d.ts"),
  `export * from "${library}/index.js";\nexport * from "${library}/client.js";\n`,
);
writeFileSync(join(dir, "package.json"), JSON.stringify({ name: "etclite", type: "module", private: true }));
const compilerOptions = { strict: true, skipLibCheck: true, target: "ES2024", module: "NodeNext", types: [] };
const typedocOptions = {
  entryPoints: ["api.d.ts"],
  plugin: ["typedoc-plugin-markdown"],
  out: "out",
  readme: "none",
  router: "module",
  groupOrder: ["Functions", "Classes", "Variables", "*"],
  sort: ["source-order"],
  disableSources: true,
  excludeExternals: true,
  excludeInternal: true,
  excludePrivate: true,
  hidePageHeader: true,
  hidePageTitle: true,
  useCodeBlocks: true,
  parametersFormat: "table",
  interfacePropertiesFormat: "table",
  classPropertiesFormat: "table",
  typeDeclarationFormat: "table",
  tableColumnSettings: { hideInherited: true, hideModifiers: true, hideOverrides: true },
  validation: { notExported: false },
};
writeFileSync(
  join(dir, "tsconfig.json"),
  JSON.stringify({ compilerOptions, files: ["api.d.ts"], typedocOptions }),
);
run("npm", "install", "--prefer-offline", "--no-audit", "--no-fund", "--loglevel=error", ...packages);
run("npx", "typedoc");
const reference = readFileSync(join(dir, "out", "README.md"), "utf8")
  // Applications get every object from a method, so the constructors are not part of the API.
  .replaceAll(/^#### Constructors\n[\s\S]*?(?=^#{2,4} )/gm, "");
const contents = reference
  .split(/^## /m)
  .slice(1)
  .map((section) => {
    const names = [...section.matchAll(/^### (\w+)/gm)].map(
      ([, name]) => `[${name}](#${name!.toLowerCase()})`,
    );
    return `- **${section.slice(0, section.indexOf("\n"))}:** ${names.join(", ")}\n`;
  });
writeFileSync(join(root, "docs/reference/api.md"), `${introduction}\n${contents.join("")}\n${reference}`);
