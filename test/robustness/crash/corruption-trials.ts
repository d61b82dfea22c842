/** Corrupts copies of a data directory, starts the server on each and checks its behaviour. */
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { basename, join, relative } from "node:path";
import { jumpRevisions } from "../../../src/lib/ids.ts";
import { changedBlocks, databaseOf, revertBlock, simulateReboot } from "../../framework/corrupt-files.ts";
import {
  type Corruption,
  changeBytes,
  endOfData,
  truncateTo,
  zeroFrom,
} from "../../framework/corrupt-randomly.ts";
import type { Random } from "../../framework/random.ts";
import type { Report } from "../../framework/report.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { printTable } from "../../framework/table.ts";
import { Api } from "./api.ts";
import { type KillOptions, sleep, Trial } from "./kill-trials.ts";
import { checkRows, type Model, sameChanges, WrongDataError } from "./model.ts";
import { readHistory } from "./verify.ts";

interface Options extends Omit<KillOptions, "kills"> {
  readonly trials: number;
  readonly report: Report;
}

/** The data directory of a stopped server, with its expected contents. */
interface Prepared {
  readonly name: string;
  readonly dir: string;
  readonly model: Model;
  /** Revisions up to this one were acknowledged before `quietBytes` was measured. */
  readonly quietRevision: number;
  /** End offset of the data in the last WAL segment while the server was idle. */
  readonly quietBytes: number;
  /** The contents of the files at an earlier shutdown, by their paths in `dir`. */
  readonly earlier?: ReadonlyMap<string, Buffer>;
}

/** How the server handled corrupt data. */
export type Outcome =
  | { readonly kind: "right" }
  | { readonly kind: "older"; readonly revision: number; readonly hasDroppedTail?: boolean }
  | { readonly kind: "rejected"; readonly log: string }
  | { readonly kind: "wrong"; readonly why: string };

interface Kind {
  readonly title: string;
  readonly prepare: (options: Options) => Promise<Prepared>;
  readonly corrupt: (prepared: Prepared, copy: string, random: Random) => Corruption;
  /** Returns why the outcome is not allowed, or undefined if it is allowed. */
  readonly violation: (outcome: Outcome, corruption: Corruption, prepared: Prepared) => string | undefined;
}

/**
 * Flags that make the server sync the store and trim the WAL early, so that older entries can no longer be
 * replayed from the WAL.
 */
const trims = ["--snapshot-count=100", "--snapshot-catchup-entries=10", "--max-wals=1"];

const kinds: readonly Kind[] = [
  {
    title: "WAL truncated within its last writes",
    prepare: (options) => prepareKilled(options, "torn", killAtFirstWrite),
    corrupt: ({ quietBytes }, copy, random) => {
      const file = lastSegment(copy);
      const offset = random.between(quietBytes, endOfData(file));
      return random.chance(0.5) ? truncateTo(file, offset) : zeroFrom(file, offset);
    },
    violation: (outcome, _, { quietRevision }) => {
      if (outcome.kind === "rejected") return `rejected although only the WAL tail is torn: ${outcome.log}`;
      const lost = outcome.kind === "older" && outcome.revision < quietRevision;
      return lost
        ? `recovered revision ${outcome.revision}, but ${quietRevision} was acknowledged`
        : undefined;
    },
  },
  {
    title: "bytes corrupted after a kill",
    prepare: (options) => prepareKilled(options, "killed", killSoon),
    corrupt: (_, copy, random) => changeBytes(random.pick(filesWithData(copy)), random),
    violation: corruptionViolation,
  },
  {
    title: "store bytes corrupted after the WAL was trimmed",
    prepare: (options) =>
      prepareKilled({ ...options, flags: [...options.flags, ...trims] }, "trimmed", killSoon),
    corrupt: (_, copy, random) => changeBytes(random.pick(filesOfStore(copy)), random),
    violation: corruptionViolation,
  },
  {
    title: "bytes corrupted after a clean shutdown",
    prepare: (options) => prepareStopped(options),
    corrupt: (_, copy, random) => changeBytes(random.pick(filesWithData(copy)), random),
    violation: corruptionViolation,
  },
  {
    title: "an earlier version of a block after a reboot",
    prepare: (options) => prepareRebooted(options),
    corrupt: revertRandomBlock,
    violation: corruptionViolation,
  },
  {
    title: "WAL truncated at a random offset",
    prepare: (options) => prepareKilled(options, "cut", killSoon),
    corrupt: (_, copy, random) => {
      const file = lastSegment(copy);
      return truncateTo(file, random.below(statSync(file).size));
    },
    violation: (outcome, corruption) =>
      outcome.kind === "rejected" ? checkLogNamesFile(outcome.log, corruption) : undefined,
  },
];

function revertRandomBlock({ earlier }: Prepared, copy: string, random: Random): Corruption {
  const versions = filesWithData(copy).map((file) => {
    const content = earlier!.get(relative(copy, file)) ?? Buffer.alloc(0);
    return { file, content, offsets: changedBlocks(file, content) };
  });

  const { file, content, offsets } = random.pick(versions.filter((one) => one.offsets.length > 0));
  const offset = random.pick(offsets);
  revertBlock(file, content, offset);
  return { file, what: `${basename(file)}, an earlier version of the block at ${offset}` };
}

/** Whether the WAL is intact and starts at the first entry, so that the server must repair its database. */
function hasWholeWal(copy: string, { file }: Corruption): boolean {
  const isFirstSegment = (path: string) => /^0+-0+1\.wal$/.test(basename(path));
  return !file.endsWith(".wal") && filesIn(copy).some(isFirstSegment);
}

function corruptionViolation(outcome: Outcome, corruption: Corruption): string | undefined {
  const isInWal = corruption.file.endsWith(".wal");
  if (outcome.kind === "older" && outcome.hasDroppedTail && isInWal) return undefined;
  if (outcome.kind === "older") return `silently rolled back to revision ${outcome.revision}`;
  return outcome.kind === "rejected" ? checkLogNamesFile(outcome.log, corruption) : undefined;
}

/**
 * Returns an error message unless the server log names the corrupt file. For SQLite's auxiliary files, the
 * database name suffices.
 */
function checkLogNamesFile(log: string, { file }: Corruption): string | undefined {
  const stem = basename(file).replace(/-(wal|shm|journal)$/, "");
  return log.includes(stem) ? undefined : `server log does not name ${basename(file)}:\n${log}`;
}

const noRepairs = /^--recovery=(manual|off)$/;

/** Number of trials after which a fresh data directory is prepared. */
const trialsPerDir = 20;

export async function corruptionTrials(options: Options): Promise<void> {
  const rows: (string | number)[][] = [];
  const byFile = new Map<string, Counts>();
  for (const kind of kinds) {
    const counts = await trialsOfKind(kind, options, byFile);
    rows.push([kind.title, ...cells(counts)]);
  }

  const head = ["correct", "older state", "rejected", "wrong"];
  printTable(["corruption", ...head], rows);
  printTable(
    ["file", ...head],
    [...byFile].map(([file, counts]) => [file, ...cells(counts)]),
  );
}

type Counts = Record<Outcome["kind"], number>;

const newCounts = (): Counts => ({ right: 0, older: 0, rejected: 0, wrong: 0 });
const cells = ({ right, older, rejected, wrong }: Counts): number[] => [right, older, rejected, wrong];

/** Starts the server on a corrupted copy and reads all of its data. */
async function runOnCopy(
  options: Options,
  prepared: Prepared,
  copy: string,
  mustRepair: boolean,
): Promise<Outcome> {
  const server = await ServerProcess.start({ binary: options.binary, dir: copy, flags: options.flags });
  try {
    let outcome = await outcomeOf(server, prepared.model, mustRepair);

    // A read that fails has met the corruption, or the stop for its repair.
    const hasFailed = outcome.kind === "rejected" || outcome.kind === "failed";
    const mayRepair = mustRepair || server.log().includes(attemptMessage);
    if (hasFailed && mayRepair && server.exit === undefined) {
      await server.logged(attemptEnd, 60_000).catch(() => {});
      outcome = await outcomeOf(server, prepared.model, mustRepair);
    }

    if (outcome.kind === "failed") return { kind: "wrong", why: outcome.why };
    if (outcome.kind === "older") return { ...outcome, hasDroppedTail: server.log().includes(tailMessage) };
    if (outcome.kind !== "rejected" || !mustRepair) return outcome;
    return { kind: "wrong", why: `not repaired, although the WAL has every entry:\n${outcome.log}` };
  } finally {
    await server.kill();
  }
}

const attemptMessage = "tries to repair or restore it";
const tailMessage = "dropped the corrupt tail of the WAL";
const attemptEnd = /repaired the database|the repair has failed|member halted by corruption/;

/** "failed" is a failure without a report of corruption. */
async function outcomeOf(
  server: ServerProcess,
  model: Model,
  mustRepair: boolean,
): Promise<Outcome | { kind: "failed"; why: string }> {
  const halted = server
    .logged(/member halted by corruption/, 20_000)
    .then(() => Promise.reject(new Error("halted")));
  try {
    await Promise.race([server.ready(20_000), halted]);
  } catch (error) {
    const log = server.logTail(30);
    const ended = server.exit !== undefined && server.exit.status !== 0;
    const isReported = ended || (await reportsCorruption(server));
    return isReported
      ? { kind: "rejected", log }
      : { kind: "failed", why: `server neither serves nor reports corruption: ${error}` };
  }
  const api = new Api(server.url);
  try {
    if ((await api.revision()) < jumpRevisions) return await compare(api, model);
    // The server has bumped its revision, and must have reported where its history ends.
    const warning = /(?:any writes after revision |"recovered-revision":)(\d+)/;
    await server.logged(warning);
    const lastRevision = Number(warning.exec(server.log())![1]);

    const compacted = /"lost-history-before":(\d+)/.exec(server.log());
    if (compacted === null) return await compare(api, model, lastRevision);

    if (mustRepair) return { kind: "wrong", why: "the history is lost, although the WAL has every entry" };
    checkRows("the repaired state", await api.all(Number(compacted[1])), model.rowsAt(lastRevision));
    return lastRevision < model.revision ? { kind: "older", revision: lastRevision } : { kind: "right" };
  } catch (error) {
    if (error instanceof WrongDataError) return { kind: "wrong", why: error.message };
    // A read has detected the corruption. The server must stay up and report it, and its log must name the
    // file.
    if (!(await reportsCorruption(server))) {
      return {
        kind: "failed",
        why: `server does not report corruption after ${error}:\n${server.logTail(30)}`,
      };
    }
    // The log is written asynchronously. If the line never appears, the caller rejects the log.
    await server.logged(/backend failed|detected corruption|halted by corruption/, 5_000).catch(() => {});
    return { kind: "rejected", log: server.logTail(30) };
  } finally {
    api.close();
  }
}

/**
 * Whether the process is up and fails its `data_corruption` check within 5 s. Polls, because a halting member
 * has to reopen its port first.
 */
async function reportsCorruption(server: ServerProcess): Promise<boolean> {
  const deadlineMs = performance.now() + 5_000;
  while (server.exit === undefined && performance.now() < deadlineMs) {
    const response = await fetch(`${server.url}/readyz/data_corruption`).catch(() => undefined);
    if (response?.status === 503) return true;
    await sleep(50);
  }
  return false;
}

/**
 * Compares the server's data with the model.
 * @throws WrongDataError unless the data matches the model at its latest or an earlier revision.
 */
export async function compare(api: Api, model: Model, lastRevision?: number): Promise<Outcome> {
  const revision = lastRevision ?? (await api.revision());
  const { compactRevision, history } = await readHistory(api, revision);
  const first = Math.max(compactRevision, 1) + 1;
  if (revision > model.revision) checkOnlyLeasesEnded(history, model, first);
  const context = Math.min(revision, model.revision);
  for (let at = first; at <= context; at++) {
    const found = history[at - first];
    if (model.has(at) && (!found || !sameChanges(found, model.at(at))))
      throw new WrongDataError(`revision ${at} differs`);
  }
  if (model.has(context + 1) || context === model.revision) {
    checkRows(`revision ${context}`, await api.all(context), model.rowsAt(context));
  }
  return revision < model.revision ? { kind: "older", revision } : { kind: "right" };
}

/**
 * Leases keep expiring while the server runs, so their deletions are the only revisions allowed beyond the
 * model.
 */
function checkOnlyLeasesEnded(
  history: readonly (readonly { value: unknown; key: string }[])[],
  model: Model,
  first: number,
) {
  for (const changes of history.slice(Math.max(0, model.revision + 1 - first))) {
    const isEnd = changes.every(
      (change) => change.value === undefined && (model.row(change.key)?.lease ?? 0n) !== 0n,
    );
    if (!isEnd) throw new WrongDataError("found a revision that no client created");
  }
}

/**
 * Decides when to kill the server during the load that follows the idle point. `segment` is the last WAL
 * segment.
 */
type KillStrategy = (server: ServerProcess, segment: string, random: Random) => Promise<void>;

async function killSoon(server: ServerProcess): Promise<void> {
  await sleep(150);
  await server.kill();
}

/** Kills the server during its first WAL write, so that almost none of the load was acknowledged. */
async function killAtFirstWrite(server: ServerProcess, segment: string, random: Random): Promise<void> {
  const written = () => statSync(segment, { bigint: true }).mtimeNs;
  const before = written();
  while (written() === before) await sleep(0);
  await sleep(random.below(4));
  await server.kill();
}

/**
 * Runs load, lets the server go idle, then kills it under more load. The model is the state that a restart
 * recovers.
 */
async function prepareKilled(options: Options, name: string, kill: KillStrategy): Promise<Prepared> {
  const { trial, dir } = await loaded(options, name);
  const running = trial.server as ServerProcess;
  const quietRevision = trial.model.revision;
  const segment = lastSegment(dir);
  const quietBytes = endOfData(segment);
  const journal = await trial.load(0, (server) => kill(server, segment, options.random));
  if (lastSegment(dir) !== segment) return prepareKilled(options, name, kill);
  // Keep a copy from before the verifying restart, because recovery modifies the directory.
  const pristine = `${dir}-pristine`;
  cpSync(running.dataDir, join(pristine, "data"), { recursive: true });
  await trial.start(false);
  await trial.check(journal);
  await trial.server?.kill();
  rmSync(dir, { recursive: true, force: true });
  if (kill === killAtFirstWrite && endOfData(lastSegment(pristine)) === quietBytes) {
    return prepareKilled(options, name, kill); // killed before any write, so there is no tail to tear
  }
  return { name, dir: pristine, model: trial.model, quietRevision, quietBytes };
}

async function prepareStopped(options: Options): Promise<Prepared> {
  const name = "stopped";
  const { trial, dir } = await loaded(options, name);
  await trial.server?.stop();
  return {
    name,
    dir,
    model: trial.model,
    quietRevision: trial.model.revision,
    quietBytes: endOfData(lastSegment(dir)),
  };
}

/** Runs load between two shutdowns, each of which is followed by a reboot. */
async function prepareRebooted(options: Options): Promise<Prepared> {
  const name = "rebooted";
  const { trial, dir } = await loaded(options, name);
  const database = databaseOf(trial.server!.dataDir);

  const journal = await trial.load(100, (server) => server.stop());
  await simulateReboot(database);
  const earlier = new Map(filesWithData(dir).map((file) => [relative(dir, file), readFileSync(file)]));

  await trial.start(false);
  await trial.check(journal);
  await trial.checkWithoutRestart(await trial.load(300));
  await trial.server!.stop();
  await simulateReboot(database);

  const { model } = trial;
  return {
    name,
    dir,
    model,
    quietRevision: model.revision,
    quietBytes: endOfData(lastSegment(dir)),
    earlier,
  };
}

/** Starts a server in its own directory, runs load, restarts it and verifies its data. */
async function loaded(options: Options, name: string): Promise<{ trial: Trial; dir: string }> {
  // An attempt that had to be repeated leaves its directories behind, so no name is used twice.
  const dir = mkdtempSync(join(options.dir, `${name}-`));
  const trial = new Trial({ ...options, dir, kills: 0 });
  await trial.start(false);
  const first = await trial.load(1_500, (server) => server.kill());
  await trial.start(false);
  await trial.check(first);
  const second = await trial.load(1_500);
  await trial.checkWithoutRestart(second);
  return { trial, dir };
}

/** Lists the files that hold data, which excludes SQLite's WAL index and the etcd guard file. */
const filesWithData = (dir: string): string[] =>
  filesIn(dir).filter((file) => file.endsWith(".wal") || /store\.(db(-wal)?|values)$/.test(file));

const filesOfStore = (dir: string): string[] => filesWithData(dir).filter((file) => !file.endsWith(".wal"));

/** Omits empty files, and WAL segments that a running server has just removed. */
function filesIn(dir: string): string[] {
  return readdirSync(dir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((file) => (statSync(file, { throwIfNoEntry: false })?.size ?? 0) > 0);
}

export function lastSegment(dir: string): string {
  const data = existsSync(join(dir, "data")) ? join(dir, "data") : dir;
  const segments = filesIn(data).filter((file) => file.endsWith(".wal"));
  const latest = segments.toSorted((a, b) => (basename(a) < basename(b) ? -1 : 1)).at(-1);
  if (!latest) throw new Error(`no WAL segment in ${dir}`);
  return latest;
}

/** Runs and reports the trials of one kind. Returns their outcomes, and also adds them to `byFile`. */
async function trialsOfKind(kind: Kind, options: Options, byFile: Map<string, Counts>): Promise<Counts> {
  let prepared = await kind.prepare(options);
  const counts = newCounts();
  const violations: string[] = [];
  for (let i = 0; i < options.trials; i++) {
    if (i > 0 && i % trialsPerDir === 0) {
      rmSync(prepared.dir, { recursive: true, force: true });
      prepared = await kind.prepare(options);
    }

    const copy = join(options.dir, `${prepared.name}-copy`);
    rmSync(copy, { recursive: true, force: true });
    cpSync(prepared.dir, copy, { recursive: true });
    rmSync(join(copy, "log"), { force: true });
    const corruption = kind.corrupt(prepared, copy, options.random.fork());
    const mustRepair = hasWholeWal(copy, corruption) && !options.flags.some((flag) => noRepairs.test(flag));
    const outcome = await runOnCopy(options, prepared, copy, mustRepair);

    counts[outcome.kind]++;
    const fileKind = basename(corruption.file).endsWith(".wal") ? "WAL segments" : basename(corruption.file);
    const ofFile = byFile.get(fileKind) ?? newCounts();
    byFile.set(fileKind, ofFile);
    ofFile[outcome.kind]++;

    const violation = outcome.kind === "wrong" ? outcome.why : kind.violation(outcome, corruption, prepared);
    if (violation) violations.push(`${corruption.what}: ${violation}`);
  }

  if (violations.length === 0) options.report.pass(`${kind.title}: ${options.trials} times`);
  else {
    const first = violations.slice(0, 3).join("\n");
    options.report.fail(
      kind.title,
      `${violations.length} of ${options.trials} trials failed, starting with:\n${first}`,
    );
  }
  rmSync(prepared.dir, { recursive: true, force: true });
  return counts;
}
