/**
 * Compares the CPU time of each command and interface with that of its peer: `bun bench/commands.ts`, after
 * `npm run compile` and `npm run pack`. See DESIGN.md.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { projectWith } from "../test/framework/npm-package.ts";
import { commonOptions, scratchDir, serverBinary } from "../test/framework/scratch.ts";
import { etcd3Installation, tool } from "../test/framework/tools.ts";
import { ctlLines } from "./commands/ctl-lines.ts";
import { grpcLines } from "./commands/grpc-lines.ts";
import { clientLines, serverLines } from "./commands/interface-lines.ts";
import { libraryLines } from "./commands/library-lines.ts";
import { keysPerLevel, type Line, openSite, type Site, type Size } from "./commands/site.ts";
import { stopWithFiles, utlLines } from "./commands/utl-lines.ts";
import { compare } from "./comparison.ts";
import type { Subject } from "./context.ts";
import { Results } from "./results.ts";

const { values: options } = parseArgs({
  options: {
    server: commonOptions.server,
    dir: commonOptions.dir,
    keys: { type: "string", default: "50000" },
    "value-bytes": { type: "string", default: "1500" },
    rounds: { type: "string", default: "5" },
    only: { type: "string", default: "" },
  },
});

const etcd: Subject = { name: "etcd", binary: await tool("etcd") };
const etclite: Subject = { name: "etclite", binary: serverBinary(options.server) };
const project = await projectWith();
const packaged = join(project, "node_modules", ".bin", "etclite");
const [etcdctl, etcdutl] = [await tool("etcdctl"), await tool("etcdutl")];

interface Table {
  readonly title: string;
  readonly lines: Readonly<Record<string, Line>>;
  /** What the lines run, for etclite and for etcd. */
  readonly executables: readonly [readonly string[], readonly string[]];
  readonly prepare?: (site: Site) => Promise<unknown>;
}

const tables: readonly Table[] = [
  { title: "The executable's ctl", lines: ctlLines, executables: [[etclite.binary, "ctl"], [etcdctl]] },
  { title: "The package's ctl", lines: ctlLines, executables: [[packaged, "ctl"], [etcdctl]] },
  {
    title: "The executable's utl",
    lines: utlLines,
    executables: [[etclite.binary, "utl"], [etcdutl]],
    prepare: stopWithFiles,
  },
  {
    title: "The package's utl",
    lines: utlLines,
    executables: [[packaged, "utl"], [etcdutl]],
    prepare: stopWithFiles,
  },
  { title: "The server's interfaces", lines: serverLines, executables: [[], []] },
  { title: "gRPC", lines: grpcLines, executables: [[], []] },
  {
    title: "The library",
    lines: libraryLines,
    executables: [[project], [await etcd3Installation()]],
    prepare: ({ server }) => server.stop(),
  },
  {
    title: "The TypeScript client",
    lines: clientLines,
    executables: [[project], [await etcd3Installation()]],
  },
];

const scratch = scratchDir("bench-commands", options);
const results = new Results(etcd.name);
const rounds = Number(options.rounds);

/** Each table has servers of its own, because its lines change the keys. */
async function measureTable({ title, lines, executables, prepare }: Table, size: Size): Promise<void> {
  const { keys, valueBytes } = size;
  const isSelected = (name: string): boolean => new RegExp(options.only).test(`${title} ${name}`);
  const fitsStore = (name: string): boolean => keys === keysPerLevel || lines[name]!.isFixed === undefined;
  const workloads = Object.keys(lines).filter((name) => isSelected(name) && fitsStore(name));
  if (workloads.length === 0) return;

  const sites = new Map<Subject, Site>();
  const measureLine = async (subject: Subject, name: string): Promise<{ cpuMs: number }> => {
    const { measure, peer = measure } = lines[name]!;
    const site = sites.get(subject)!;
    return {
      cpuMs: await (subject === etclite ? measure(site, executables[0]) : peer(site, executables[1])),
    };
  };

  try {
    for (const subject of [etcd, etclite]) {
      sites.set(subject, await openSite(subject, join(scratch, subject.name), size));
      await prepare?.(sites.get(subject)!);
    }
    await compare({ subjects: [etcd, etclite], results, rounds }, [
      {
        title: `${title}, ${keys} keys of ${valueBytes} bytes`,
        settings: `Rounds: ${rounds}.`,
        workloads,
        columns: [{ field: "cpuMs", title: "CPU time", unit: "ms", digits: 1, hasSpread: true }],
        measure: measureLine,
      },
    ]);
  } finally {
    for (const { server, dir } of sites.values()) {
      await server.kill();
      rmSync(dir, { recursive: true });
    }
  }
}

const sizes: readonly Size[] = [
  { keys: keysPerLevel, valueBytes: 256 },
  { keys: Number(options.keys), valueBytes: 256 },
  { keys: Number(options.keys) / 5, valueBytes: Number(options["value-bytes"]) },
];

try {
  for (const table of tables) for (const size of sizes) await measureTable(table, size);
} finally {
  console.log(`\n${results.markdown()}`);
}
