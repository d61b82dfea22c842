/** Tests the tidy checks themselves: each runs on a small repository with one violation. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { banViolations, genericDirNames, repeatedClassNames } from "./bans.ts";
import { brokenCitations, brokenLinks, missingFiles } from "./documents.ts";
import { dirCycles, eagerServerImports, layerViolations } from "./imports.ts";
import { longFiles, wideComments } from "./sizes.ts";
import type { Source } from "./sources.ts";

const repo = (files: Record<string, string>): Source[] =>
  Object.entries(files).map(([path, text]) => ({ path, text }));
const assertOneProblem = (problems: readonly string[], pattern: RegExp): void => {
  assert.equal(problems.length, 1, problems.join("\n"));
  assert.match(problems[0] as string, pattern);
};

it("documents must not mention a missing file", () => {
  const files = repo({ "docs/a.md": "see\n`lib/b.ts`, `lib/c.ts`", "src/lib/b.ts": "" });
  assertOneProblem(missingFiles(files), /docs\/a\.md:2: file lib\/c\.ts does not exist/);
});

it("documents must not link to a missing page or heading", () => {
  const linking = (link: string) =>
    brokenLinks(
      repo({ "docs/a/b.md": `[1](../c.md#tls-and-ca) [2](${link})`, "docs/c.md": "## TLS, and `CA`" }),
    );
  for (const link of ["c.md", "../c.md#tls", "#tls-and-ca"]) assertOneProblem(linking(link), /has no target/);
});

describe("pages that the product names", () => {
  const citing = (text: string, path = "src/a.ts") =>
    brokenCitations(repo({ [path]: text, "docs/b.md": "## Back (now)\n```sh\n# Comment\n```\n" }));

  it("must exist", () => {
    for (const path of ["src/a.ts", "deploy/postinst", "scripts/a.ts", "etcd-config.example.yml"])
      assertOneProblem(citing("\nsee /usr/share/docs/c.md", path), /:2: page docs\/c\.md does not exist/);
  });

  it("must have the heading, also in an escaped or a wrapped string", () => {
    const forms = [
      'see "HEADING" in docs/b.md.',
      '"see \\"HEADING\\" in docs/b.md"',
      'read "HEADING" in etclite\'s docs/b.md',
      '\'see "HEADING" \' +\n  "in docs/b.md"',
      ' * "HEADING" in\n * docs/b.md',
    ];
    for (const form of forms) {
      assert.deepEqual(citing(form.replace("HEADING", "Back (now)")), []);
      assertOneProblem(citing(form.replace("HEADING", "Comment")), /has no heading "Comment"/);
    }
  });

  it("must have the anchor", () => {
    assertOneProblem(citing("docs/b.md#back-now, docs/b.md#back"), /has no anchor #back$/);
  });

  it("exclude those of other projects, and the samples of tests", () => {
    assert.deepEqual(citing("https://example.com/x/docs/c.md"), []);
    assert.deepEqual(citing("docs/c.md", "src/a.test.ts"), []);
  });
});

describe("imports", () => {
  const to = (specifier: string) => `import { x } from "${specifier}";\n`;

  it("may target a lower layer", () => {
    const down = {
      "src/server/a.ts": to("../state/mvcc/b.ts") + to("../lib/c.ts"),
      "src/codec/k.ts": to("../lib/c.ts"),
    };
    assert.deepEqual(layerViolations(repo(down)), []);
  });
  it("must not target a higher layer in the same directory", () => {
    assertOneProblem(layerViolations(repo({ "src/state/mvcc/a.ts": to("../b.ts") })), /higher layer/);
  });
  it("must not target a higher directory", () => {
    assertOneProblem(layerViolations(repo({ "src/lib/a.ts": to("../runtime/b.ts") })), /higher directory/);
    assertOneProblem(layerViolations(repo({ "src/runtime/a.ts": to("../codec/b.ts") })), /higher directory/);
    assertOneProblem(
      layerViolations(repo({ "src/storage/wal/a.test.ts": to("../../raft/b.ts") })),
      /higher directory/,
    );
    assertOneProblem(
      layerViolations(repo({ "src/raft/a.ts": `\n${to("../server/b.ts")}` })),
      /src\/raft\/a\.ts:2: .*higher directory/,
    );
    assertOneProblem(
      layerViolations(repo({ "src/raft/a.ts": `export * from "../state/mvcc/b.ts";` })),
      /higher directory/,
    );
    assertOneProblem(
      layerViolations(repo({ "src/raft/a.ts": `import type {\n  X,\n} from "../state/mvcc/b.ts";` })),
      /higher directory/,
    );
    assertOneProblem(
      layerViolations(repo({ "src/raft/a.ts": `const x = await import("../api/grpc/b.ts");` })),
      /higher directory/,
    );
    assertOneProblem(
      layerViolations(repo({ "src/storage/wal/a.ts": `new URL("../../api/grpc/w.ts", import.meta.url)` })),
      /higher directory/,
    );
  });
  it("must not target the same layer, except from a test", () => {
    assertOneProblem(layerViolations(repo({ "src/raft/a.ts": to("../storage/wal/b.ts") })), /same layer/);
    assert.deepEqual(layerViolations(repo({ "src/raft/a.test.ts": to("../storage/wal/b.ts") })), []);
  });
  it("of raft, wal and etcdutl must come from their listed users", () => {
    assertOneProblem(
      layerViolations(repo({ "src/embed/a.ts": to("../storage/wal/b.ts") })),
      /wal may be imported only/,
    );
    assertOneProblem(
      layerViolations(repo({ "src/cmd/a.ts": to("./etcdutl/b.ts") })),
      /utl may be imported only/,
    );
    assert.deepEqual(layerViolations(repo({ "src/datadir/a.ts": to("../storage/wal/b.ts") })), []);
  });
  it("must not leave src, except from a test", () => {
    assertOneProblem(
      layerViolations(repo({ "src/cmd/a.ts": to("../../test/framework/b.ts") })),
      /must not import/,
    );
    assert.deepEqual(layerViolations(repo({ "src/cmd/a.test.ts": to("../../test/framework/b.ts") })), []);
  });
  it("must come from a directory in the layer table", () =>
    assertOneProblem(
      layerViolations(repo({ "src/odd/a.ts": "" })),
      /directory odd is not in the layer table/,
    ));
  it("in comments are ignored", () => {
    assert.deepEqual(
      layerViolations(repo({ "src/raft/a.ts": `// import { x } from "../api/grpc/b.ts";` })),
      [],
    );
  });
  it("must not form a cycle between sibling directories", () => {
    const files = {
      "src/server/main.ts": to("./a/one.ts"),
      "src/server/a/one.ts": to("../b/deep/one.ts") + to("../options.ts"),
    };
    const back = `import type { A } from "../a/two.ts";`;
    assert.deepEqual(dirCycles(repo({ ...files, "src/server/b/two.test.ts": back })), []);
    assertOneProblem(
      dirCycles(repo({ ...files, "src/server/b/two.ts": back })),
      /server\/a -> src\/server\/b -> src\/server\/a$/,
    );
  });
});

describe("the library's entry point", () => {
  const problemsWith = (holder: string) =>
    eagerServerImports(
      repo({
        "src/embed/index.ts": `export { Etcd } from "./sharing/holder.ts";`,
        "src/embed/sharing/holder.ts": holder,
        "src/embed/embedded-member.ts": `import {\n  x,\n} from "../member/member.ts";`,
      }),
    );

  it("must not reach the server through static imports", () => {
    const trail =
      /^src\/embed\/index\.ts -> \S+\/holder\.ts -> \S+\/embedded-member\.ts -> src\/member\/member\.ts:/;
    assertOneProblem(problemsWith(`import { x } from "../embedded-member.ts";`), trail);
    assertOneProblem(problemsWith(`import { type X, x } from "../embedded-member.ts";`), trail);
    assertOneProblem(problemsWith(`import "../embedded-member.ts";`), trail);
    assertOneProblem(problemsWith(`export * from "../embedded-member.ts";`), trail);
  });
  it("may use the server's types, load it on demand, and import the exempt files", () => {
    assert.deepEqual(problemsWith(`import type { X } from "../embedded-member.ts";`), []);
    assert.deepEqual(problemsWith(`const { x } = await import("../embedded-member.ts");`), []);
    assert.deepEqual(problemsWith(`import { StartError } from "../../member/start-error.ts";`), []);
  });
});

describe("size limits", () => {
  const lines = (n: number) => "  x();\n".repeat(n);

  it("apply to files", () => {
    assertOneProblem(longFiles(repo({ "src/raft/a.ts": lines(801) })), /801 lines/);
    assert.deepEqual(longFiles(repo({ "src/raft/a.ts": lines(800) })), []);
    const reason = "/**\n * Tables.\n *\n * Long because it is one table.\n */\n";
    assert.deepEqual(longFiles(repo({ "src/raft/a.ts": reason + lines(801) })), []);
  });

  it("apply to the width of comments", () => {
    const problemsOf = (line: string) => wideComments(repo({ "src/raft/a.ts": `\n${line}\n` }));
    for (const start of ["  // ", "/** ", " * "]) {
      assertOneProblem(problemsOf(start.padEnd(111, "x")), /a\.ts:2: wrap this comment at 110 columns/);
      assert.deepEqual(problemsOf(start.padEnd(110, "x")), []);
    }
  });
});

describe("bans", () => {
  const bad: [string, string][] = [
    ["src/raft/a.ts", "const t = Date.now();"],
    ["src/state/mvcc/a.ts", "const t = new Date();"],
    ["src/state/lease/a.ts", "Math.random()"],
    ["src/codec/a.ts", 'import fs from "node:fs";'],
    ["src/state/mvcc/a.ts", "async function f() {}"],
    ["src/api/grpc/a.ts", "console.log(1)"],
    ["src/api/grpc/a.test.ts", "it.only(1)"],
    ["src/api/grpc/a.test.ts", `it(x, { ${"skip"}: true }, f)`],
    ["src/api/grpc/a.test.ts", `it(x, { ${"skip"}: "later" }, f)`],
    ["src/api/grpc/a.test.ts", `it(x, { ${"skip"}: a && b }, f)`],
    ["src/api/grpc/a.test.ts", "if (!isRoot) return;"],
    ["src/api/grpc/a.ts", "Bun.file(x)"],
    ["src/api/grpc/a.ts", "await new Promise<void>((resolve) => this.#clock.after(ms, resolve));"],
    ["src/embed/a.ts", 'join(resolve(dir), "member")'],
    ["src/api/grpc/a.ts", "error?.message === text"],
    ["src/api/grpc/a.ts", "(error as Error).message !== text"],
    ["src/api/grpc/a.ts", "text === errors.noSpace.text"],
    ["src/api/grpc/a.ts", 'message === "too large"'],
    ["src/api/grpc/a.ts", "/large/.test(error.message)"],
    ["src/api/grpc/a.ts", "cause.message.includes(text)"],
    ["src/api/grpc/a.ts", "texts.has(error.message)"],
    ["src/server/a.ts", "await mkdir(dir, { recursive: true });"],
    ["src/datadir/a.ts", 'import { rm, stat } from "node:fs/promises";'],
    ["docs/a.md", `see ${"/ro"}${"ot"}/x`],
    ["docs/a.md", `in ${"/wo"}${"rk"}/main`],
    ["package.json", `https://registry.npm${"js"}.org/x`],
  ];
  for (const [path, text] of bad) {
    it(`find ${text} in ${path}`, () =>
      assertOneProblem(banViolations(repo({ [path]: `\n${text}\n` })), /:2: /));
  }
  const good: [string, string][] = [
    ["src/server/a.ts", "const t = Date.now();"],
    ["src/raft/a.ts", "// Date.now() would be wrong\nconst x = 'Math.random()';"],
    ["src/raft/a.test.ts", 'import fs from "node:fs"; await x; Math.random()'],
    ["src/api/grpc/a.test.ts", 'it(x, { skip: !isRoot && "needs root" }, f)'],
    ["src/runtime/a.ts", "Bun.file(x)"],
    ["src/api/grpc/a.ts", 'if (error.reason === "noSpace" && message !== undefined) log(error.message);'],
    ["src/runtime/a.ts", "mkdirSync(dir);"],
    ["docs/a.md", "tests/network/x and https://etcd.io/"],
  ];
  for (const [path, text] of good) {
    it(`allow ${text} in ${path}`, () => assert.deepEqual(banViolations(repo({ [path]: text })), []));
  }
  it("find two classes with one name, except in tests and comments", () => {
    const files = {
      "src/raft/a.ts": "export class Log {}",
      "src/raft/a.test.ts": "class Log {}",
      "src/lib/b.ts": "// class Log\nclass Logger {}",
    };
    assert.deepEqual(repeatedClassNames(repo(files)), []);
    assertOneProblem(
      repeatedClassNames(repo({ ...files, "src/server/c.ts": "\nabstract class Log<T> {}" })),
      /c\.ts:2: src\/raft\/a\.ts also has a class Log$/,
    );
  });
  it("find generic directory names", () =>
    assertOneProblem(genericDirNames(repo({ "src/util/a.ts": "" })), /does not describe/));
});
