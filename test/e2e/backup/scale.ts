/** A server continues a large history of its own, half of which has expired. Prints times and peak memory. */
import assert from "node:assert/strict";
import { existsSync, linkSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DirectoryTarget } from "../../../src/backup/directory-target.ts";
import { formatName, isTimelineId, type RecoveryPoint, timelineId } from "../../../src/backup/names.ts";
import {
  encodeTimelineFile,
  readTimelineFile,
  type TimelineLink,
} from "../../../src/backup/timeline-file.ts";
import type { RaftIndex, Revision } from "../../../src/lib/ids.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { mustExec } from "../../framework/exec.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { listBackups } from "./restores.ts";

export interface ScaleOptions {
  readonly binary: string;
  readonly dir: string;
  /** The number of entries files; 4,380,000 are one year. */
  readonly files: number;
  /** Files per timeline. The server writes 4,096. */
  readonly timelineFiles: number;
}

const filesPerDay = 12_000;
const dayMs = 86_400_000;
const timeoutMs = 3_600_000;
/** The synthetic history's revisions start here, so that they do not overlap the server's. */
const firstRevision = 1000;

const spanMsOf = (files: number): number => (files / filesPerDay) * dayMs;

/**
 * Creates names only: all files are hard links to a few empty ones. `expiring` is the name of a file that is
 * among the last to expire.
 */
function createHistory(target: string, { dir, files, timelineFiles }: ScaleOptions) {
  const spanMs = spanMsOf(files);
  const startMs = Date.now() - spanMs;
  const settings = { retentionMs: spanMs / 2, snapshotIntervalMs: dayMs };
  let [timeline, source, expiring] = ["", "", ""];
  for (let at = 0; at < files; at++) {
    const index = (at + 1) as RaftIndex;
    const atMs = Math.round(startMs + (at / filesPerDay) * dayMs);
    const point: RecoveryPoint = { index, revision: (firstRevision + at) as Revision, atMs };
    if (at % timelineFiles === 0) {
      const parent: TimelineLink | undefined = at === 0 ? undefined : { timeline, index: at as RaftIndex };
      timeline = timelineId(atMs, at);
      mkdirSync(join(target, timeline), { recursive: true });
      const info = { clusterId: "1", memberId: "1", memberName: "old", beginMs: atMs, parent, ...settings };
      writeFileSync(join(target, formatName({ kind: "metadata", timeline })), encodeTimelineFile(info));
    }
    if (at % 30_000 === 0) {
      source = join(dir, `empty-${at}`);
      writeFileSync(source, "");
    }
    if (at % filesPerDay === 0)
      linkSync(source, join(target, formatName({ kind: "snapshot", timeline, ...point })));
    const name = formatName({ kind: "entries", timeline, firstIndex: index, ...point });
    linkSync(source, join(target, name));
    if (at < files / 2 - 2 * filesPerDay) expiring = name;
  }
  const end: TimelineLink = { timeline, index: files as RaftIndex };
  return { expiring, end };
}

/**
 * Lets the server upload its first timeline, whose indexes are above those of the synthetic history. Returns
 * its ID.
 */
async function startOwnHistory({ binary, dir }: ScaleOptions, target: string): Promise<string> {
  const server = { binary, dir: join(dir, "server") };
  await (await ServerProcess.ready(server)).stop();

  // A forced start raises the index.
  const flags = ["--force-new-cluster", `--backup-to=${target}`, "--backup-delay=1s"];
  const forced = await ServerProcess.ready({ ...server, flags });
  const hasSnapshot = async () => (await listBackups(binary, target)).chains.length > 0;
  await eventually("there is a backup", hasSnapshot, { intervalMs: 500 }).finally(() => forced.stop());
  return readdirSync(target).find(isTimelineId)!;
}

/** A server applies retention only to its own history, so the synthetic one becomes its ancestor. */
async function attach(target: string, timeline: string, parent: TimelineLink): Promise<void> {
  const info = await readTimelineFile(new DirectoryTarget(target), timeline);
  const path = join(target, formatName({ kind: "metadata", timeline }));
  writeFileSync(path, encodeTimelineFile({ ...info, parent, followsGap: true }));
}

const seconds = (sinceMs: number): string => `${((performance.now() - sinceMs) / 1000).toFixed(1)} s`;

/** Linux only. */
function peakMiB(pid: number): number {
  return Math.round(Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) / 1024);
}

async function measureUtl(binary: string, ...args: string[]): Promise<string> {
  const startMs = performance.now();
  const run =
    "import resource, subprocess, sys; subprocess.run(sys.argv[1:], check=True); print(resource.getrusage(-1).ru_maxrss)";
  const { stdout } = await mustExec("python3", ["-c", run, binary, "utl", ...args], { timeoutMs });
  const peak = Math.round(Number(stdout.trimEnd().split("\n").at(-1)) / 1024);
  console.log(`     utl ${args[0]}: ${seconds(startMs)}, ${peak} MiB`);
  return stdout;
}

/** The number of the server's samples below 8, 32 and 128 ms. */
export function delayText(metrics: string): string {
  const below = (bound: string) =>
    Number(metrics.split(`etclite_event_loop_delay_seconds_bucket{le="${bound}"} `)[1]?.split("\n")[0]);
  const counts = ["0.008", "0.032", "0.128"].map((bound) => `${below(bound)} within ${bound} s`);
  return `of ${below("+Inf")} samples, ${counts.join(", ")}`;
}

export async function checkScale(options: ScaleOptions): Promise<void> {
  const { binary, dir, files } = options;
  const target = join(dir, "target");
  mkdirSync(target, { recursive: true });
  const own = await startOwnHistory(options, target);
  const { expiring, end } = createHistory(target, options);
  await attach(target, own, end);
  assert.notEqual(expiring, "", "--files is too small for anything to expire");
  const listed = await measureUtl(binary, "backups", "--from", target);
  assert.match(listed, new RegExp(`revisions ${firstRevision} to ${firstRevision + files - 1},`));

  const flags = [
    `--backup-to=${target}`,
    "--backup-delay=1s",
    `--backup-retention=${Math.round(spanMsOf(files) / 2)}ms`,
  ];
  const server = await ServerProcess.ready({ binary, dir: join(dir, "server"), flags });
  const metrics = async () => (await fetch(`${server.url}/metrics`)).text();
  const startMs = performance.now();
  let [lagMsMax, revision] = [0, 0];
  try {
    do {
      const response = await fetch(`${server.url}/v3/kv/put`, { method: "POST", body: '{"key":"YQ=="}' });
      revision = Number(((await response.json()) as { header: { revision: string } }).header.revision);
      const writtenMs = performance.now();
      const isUploaded = async () => /^etclite_backup_waiting_entries 0$/m.test(await metrics());
      await eventually("the write is in the backup", isUploaded, { intervalMs: 100 });
      lagMsMax = Math.max(lagMsMax, performance.now() - writtenMs);
    } while (existsSync(join(target, expiring)));
    console.log(
      `     retention: ${seconds(startMs)}, ${peakMiB(server.pid)} MiB, backup lag at most ${Math.round(lagMsMax)} ms`,
    );
    console.log(`     event loop delay: ${delayText(await metrics())}`);
  } finally {
    await server.stop();
  }
  assert.ok(lagMsMax < 10_000, "an upload waited for retention");
  const goal = ["--to-revision", String(revision)];
  await measureUtl(binary, "restore", "--from", target, "--data-dir", join(dir, "restored"), ...goal);
}
