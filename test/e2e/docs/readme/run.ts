/**
 * `npm run suite -- readme`: executes the code blocks of README.md and other documents, each document from
 * top to bottom in one shell. The first documents run in a fresh copy of the repository, so they install,
 * start and compile the code under test. The ports are changed, to avoid conflicts with a server running on
 * the host; guides.ts lists the further substitutions for guides that span several hosts. The current
 * context of every document is a cluster that must not change (production.ts).
 */

import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { parseArgs } from "node:util";
import { copyRepository } from "../../../framework/copy-repository.ts";
import { CodeBlocks, sessionOf } from "../../../framework/document-session.ts";
import { repository } from "../../../framework/paths.ts";
import { freePortNames, type PortNames, withPorts } from "../../../framework/port-names.ts";
import { PostgresServer } from "../../../framework/postgres.ts";
import { Report } from "../../../framework/report.ts";
import { fetchBinary, node as newNode } from "../../../framework/runtimes.ts";
import { commonOptions, scratchDir } from "../../../framework/scratch.ts";
import { ScriptRun } from "../../../framework/script-run.ts";
import { select } from "../../../framework/select.ts";
import { ServerProcess } from "../../../framework/server-process.ts";
import { tool } from "../../../framework/tools.ts";
import { buildJitBinary } from "../../../tiers/jit-binary.ts";
import { type Document, documents } from "./documents.ts";
import { Production } from "./production.ts";

const { values: options } = parseArgs({
  options: {
    dir: commonOptions.dir,
    keep: commonOptions.keep,
    only: { type: "string" },
    help: { type: "boolean", short: "h", default: false },
  },
});
if (options.help) {
  console.log(`usage: npm run suite -- readme [options]
  --only REGEX    the documents that match, of ${documents.map(({ path }) => path).join(", ")}; uses the binary in dist
  --dir PATH      parent of the temporary directory (default: the system's)
  --keep          keep the temporary directory`);
  process.exit(0);
}

const selected = select(
  documents.map(({ path }) => path),
  options.only,
);

/** Most of the time is spent in `npm test` and in downloads from npm and PyPI. */
const minutesMax = 20;
/** etcdctl's default timeout of five seconds is too short for a busy test host. */
const commandTimeout = "30s";
/** What npm, pip and Go need to reach their registries through a proxy or a mirror. */
const downloadSettings = Object.fromEntries(
  Object.entries(process.env).filter(([name]) =>
    /^(NODE_EXTRA_CA_CERTS|SSL_CERT_\w+|PIP_\w+|GOPROXY|(https|no)_proxy)$/i.test(name),
  ),
);
const scratch = scratchDir("readme", options);
const clone = join(scratch, "etclite");
/** The guides build the binary in the copy. With `--only`, the repository's existing binary is used. */
const binaryDir = join(options.only === undefined ? clone : repository, "dist");
/** The first documents run before the copy has a binary. */
const productionBinary =
  options.only === undefined ? await buildJitBinary(join(scratch, "production")) : join(binaryDir, "etclite");
const reports: Report[] = [];

await copyRepository(clone);
for (const document of documents) if (selected.includes(document.path)) await runDocument(document);
const total = new Report();
total.addAll(reports);
total.finish();

async function runDocument(document: Document): Promise<void> {
  const report = new Report({ prefix: document.path });
  reports.push(report);
  const ports = await freePortNames();
  const dir = document.workDir === "clone" ? clone : join(scratch, basename(document.path, ".md"));
  mkdirSync(dir, { recursive: true });
  const server = document.hasServer && (await startServer(ports));
  const production = await startProduction(document, ports);
  const postgres = document.hasPostgres && (await PostgresServer.start({ tls: true }));
  const node = document.needsNewNode && dirname(await fetchBinary(newNode));
  const tools = await Promise.all((document.tools ?? []).map(tool));
  const path = [node, ...tools.map((binary) => dirname(binary)), binaryDir, process.env["PATH"]]
    .filter(Boolean)
    .join(":");
  const run = new ScriptRun(scriptOf(document, ports), dir, {
    PATH: path,
    HOME: process.env["HOME"],
    ...downloadSettings,
    ...(postgres && { PGPORT: String(postgres.port), DATABASE_CA: postgres.caFile }),
    ...production.contextEnv,
    ...(document.hasOwnServer ? production.operatorEnv : { ETCDCTL_ENDPOINTS: `127.0.0.1:${ports.client}` }),
    ETCDCTL_COMMAND_TIMEOUT: commandTimeout,
  });
  try {
    let output = "";
    const succeeds = async () => {
      const result = await run.ended;
      output = result.output;
      assert.equal(result.status, 0, output.slice(-6000));
    };
    await report.check("every command succeeds", succeeds, minutesMax * 60_000);
    await report.check("the cluster of the current context is unchanged", () => production.assertUnchanged());
    for (const [what, pattern] of Object.entries(document.expected))
      await report.check(what, () => assert.match(output, pattern));
  } finally {
    await run.end();
    if (server) await server.stop(5_000);
    await production.stop();
    await postgres?.stop();
  }
}

/** The README runs `npm start` in the foreground. Here it runs in the background. */
function scriptOf({ path, script: build }: Document, ports: PortNames): string {
  // The pages remove all variables of etcd's programs. Their temporary directories go with the suite's.
  const script = withPorts(build?.(new CodeBlocks(path)) ?? sessionOf(path), ports)
    .replace(/^export ETCDCTL_CONFIG=.*/m, `$& ETCDCTL_COMMAND_TIMEOUT=${commandTimeout}`)
    .replace("$(mktemp -d)", () => `$(mktemp -d '${scratch}/example.XXXXXX')`);
  if (path !== "README.md") return script;

  const [client, peer] = [`http://127.0.0.1:${ports.client}`, `http://127.0.0.1:${ports.peer}`];
  const flags = `--listen-client-urls ${client} --advertise-client-urls ${client} --listen-peer-urls ${peer}`;
  const start = `npm start -- ${flags} &
until curl -sf ${client}/health; do kill -0 $!; sleep 1; done`;
  return script.replace(/^npm start$/m, () => start);
}

function startProduction({ path, hasOwnServer }: Document, { client, peer }: PortNames): Promise<Production> {
  const dir = join(scratch, `production-${basename(path, ".md")}`);
  const defaultPorts = { clientPort: Number(client), peerPort: Number(peer) };
  return Production.start({ binary: productionBinary, dir, ...(hasOwnServer && defaultPorts) });
}

function startServer({ client, peer }: PortNames): Promise<ServerProcess> {
  const dir = join(scratch, `server-${client}`);
  const [clientPort, peerPort] = [Number(client), Number(peer)];
  return ServerProcess.ready({ binary: join(binaryDir, "etclite"), dir, clientPort, peerPort });
}
