/** Records one scenario on one file system, and then verifies what the chosen power cuts leave of it. */
import { createHash } from "node:crypto";
import { lstatSync, mkdirSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../../src/lib/caught.ts";
import { WrongDataError } from "../crash/model.ts";
import { chooseCuts, isInside, type Recorded } from "./choose-cuts.ts";
import { type Cut, type Image, imageAfter } from "./disk.ts";
import { type FileSystem, formatDisk } from "./file-systems.ts";
import { devices } from "./guest.ts";
import {
  filesDir,
  RecordedServer,
  type RecordedServerOptions,
  type Recording,
  type Scenario,
} from "./recorded-server.ts";
import type { Progress } from "./timeline.ts";

export interface TrialOptions extends RecordedServerOptions {
  readonly fileSystem: FileSystem;
  readonly hasFua: boolean;
  readonly scenario: Scenario;
  /** @see chooseCuts */
  readonly samples: number;
}

export interface TrialResult {
  readonly cuts: number;
  /** The number of cuts inside each phase. */
  readonly phases: Readonly<Record<string, number>>;
  /** The number of distinct trees of files that the cuts left. */
  readonly trees: number;
  readonly flushes: number;
  readonly fuaWrites: number;
}

/** A power cut lost acknowledged data, or left data that is wrong or cannot be served. */
export class DataLossError extends Error {}

/**
 * @throws DataLossError for the first cut that fails. Any other error means that the trial itself has failed.
 */
export async function runTrial(options: TrialOptions): Promise<TrialResult> {
  const { dir, fileSystem, samples, random } = options;
  mkdirSync(dir, { recursive: true });
  const initial = await formatDisk(fileSystem, join(dir, "format"));
  const { recorded, inspect } = await record(options, initial);
  const cuts = chooseCuts(recorded, samples, random);

  const progressByTree = new Map<string, Progress>();
  const cutDir = join(dir, "cut");
  for (const cut of cuts) {
    rmSync(cutDir, { recursive: true, force: true });
    await recover(options, imageAfter(initial, recorded.requests, cut), cutDir);
    try {
      const tree = hashOfTree(cutDir);
      const progress = progressByTree.get(tree) ?? (await inspect(cutDir));
      progressByTree.set(tree, progress);
      checkAcknowledged(recorded, cut, progress);
    } catch (cause) {
      throw new DataLossError(`${describe(recorded, cut)}: ${messageOf(cause)}`);
    }
  }
  rmSync(dir, { recursive: true });

  const phases: Record<string, number> = {};
  for (const [name, spans] of Object.entries(recorded.phases)) {
    phases[name] = cuts.filter(({ position }) => spans.some((span) => isInside(position, span))).length;
  }
  const count = (wanted: string) => recorded.requests.filter(({ kind }) => kind === wanted).length;
  return {
    cuts: cuts.length,
    phases,
    trees: progressByTree.size,
    flushes: count("flush"),
    fuaWrites: count("fua"),
  };
}

async function record(
  options: TrialOptions,
  initial: Image,
): Promise<{ recorded: Recorded; inspect: Recording["inspect"] }> {
  const { guest, fileSystem, hasFua, scenario } = options;
  const device = hasFua ? devices.withFua : devices.withoutFua;
  guest.disk.load(new Map(initial));
  await guest.run(`device=${device}; ${fileSystem.mount}; mkdir ${filesDir}; sync`);

  const stage = new RecordedServer(options);
  const { timeline } = stage;
  const onTrace = (output: Buffer) => timeline.addTrace(output.toString());
  guest.trace.on("data", onTrace);
  try {
    const { phases, inspect } = await scenario(stage);
    const { acknowledgements, calls } = timeline;
    return { recorded: { requests: [...guest.disk.requests], acknowledgements, calls, phases }, inspect };
  } finally {
    guest.trace.off("data", onTrace);
    stage.workload.close();
    await guest.run("while killall -q -KILL etclite || pidof strace; do usleep 50000; done; rm -rf /tmp/*");
    await guest.run(`${fileSystem.unmount}; blockdev --flushbufs ${device}`);
  }
}

/** Lets the guest's kernel recover the file system in `image`, and copies its files to `dir`. */
async function recover({ guest, fileSystem }: TrialOptions, image: Image, dir: string): Promise<void> {
  guest.disk.load(image);
  // The reserve holds megabytes of random bytes that no start reads.
  await guest.run(
    `device=${devices.withoutFua}; ${fileSystem.mount}; rm -f ${filesDir}/data/member/snap/etclite/reserve*`,
  );
  await guest.copyOut(filesDir, dir).finally(() => guest.run(fileSystem.unmount));
}

function hashOfTree(dir: string): string {
  const hash = createHash("sha256");
  for (const name of readdirSync(dir, { recursive: true, encoding: "utf8" }).sort()) {
    const path = join(dir, name);
    const bytes = lstatSync(path).isFile() ? readFileSync(path) : Buffer.alloc(0);
    hash.update(`${name}\0${bytes.length}\0`).update(bytes);
  }
  return hash.digest("hex");
}

function checkAcknowledged({ acknowledgements }: Recorded, cut: Cut, found: Progress): void {
  const promised = acknowledgements.findLast(({ position }) => position <= cut.position);
  if (promised === undefined) return;

  if (found.revision < promised.revision) {
    throw new WrongDataError(
      `revision ${promised.revision} was acknowledged, but the data ends at ${found.revision}`,
    );
  }
  if (found.compactRevision < promised.compactRevision) {
    throw new WrongDataError(`the acknowledged compaction at revision ${promised.compactRevision} is lost`);
  }
}

function describe({ requests, calls }: Recorded, { position, seed }: Cut): string {
  const cache = seed === undefined ? "none" : "some";
  const lastCall = calls.findLast(({ to }) => to <= position);
  const after = lastCall === undefined ? "" : `, after ${lastCall.text})`;
  return `a power cut at request ${position} of ${requests.length}${after}, which kept ${cache} of the cache`;
}
