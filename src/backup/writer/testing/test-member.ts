/**
 * A test double of a member for the backup writer: a real WAL on a simulated disk, and a store that has only
 * a position.
 */

import { BackedUpLog } from "../../../../test/framework/backed-up-log.ts";
import { type Entry, EntryType, emptyConfState } from "../../../codec/raftpb/entry.ts";
import type { Revision, Term } from "../../../lib/ids.ts";
import { Metrics } from "../../../lib/metrics.ts";
import { Problems } from "../../../lib/problems.ts";
import { finish } from "../../../lib/steps.ts";
import { FakeClock, settle } from "../../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../../lib/testing/recording-logger.ts";
import { readCatalog } from "../../catalog.ts";
import { EncryptedTarget } from "../../encrypted-target.ts";
import type { BackupKeys } from "../../keys.ts";
import { ObservedTarget } from "../../observed-target.ts";
import type { BackupTarget } from "../../target.ts";
import { BackupWriter } from "../backup-writer.ts";
import type { BackedUpServer, BackupDependencies, BackupSettings } from "../dependencies.ts";
import { createBackupMetrics, registerProgress } from "../metrics.ts";
import { RecoveryPointsFile } from "../recovery-points-file.ts";

const settings: BackupSettings = {
  delayMs: 10_000,
  snapshotIntervalMs: 3_600_000,
  retentionMs: 0,
  snapshotsMax: 0,
  timelineFilesMax: 4096,
};

/** The size of every snapshot. */
const snapshotBytes = 100;

export class TestMember {
  readonly log = new BackedUpLog();
  readonly clock: FakeClock;
  readonly logger = recordingLogger();
  problems: Problems | undefined;
  readonly metrics = new Metrics();
  /** The host name. */
  host = "here";
  memberId = "1";
  /** The peers that respond. */
  peers: readonly TestMember[] = [];
  isLeaderReady = true;
  isAuthEnabled = false;
  /** If set, the target is treated as a directory with this path. */
  directory = "";
  history: BackupDependencies["history"];
  /** The key file, which `startWriter` reads. */
  keys: BackupKeys | undefined;
  /** Replaces the checks of the key file and of the directory, which pass by default. */
  local: Partial<BackupDependencies["local"]> = {};
  /** The content of the recovery points file, which survives restarts. */
  pointsText = "";
  positionText = "";
  /** If set, writes of the position fail with it. */
  positionError: Error | undefined;
  /** Runs within each write of the position. */
  onPosition: ((text: string) => Promise<void>) | undefined;
  #index = 0;
  #term = 1;
  #writer: BackupWriter | undefined;
  #timelines = 0;
  readonly target: BackupTarget;
  readonly #salt: string;

  /** `salt` is included in every request. Members of the same cluster use the same salt. */
  private constructor(target: BackupTarget, salt: string, clock: FakeClock) {
    this.target = target;
    this.#salt = salt;
    this.clock = clock;
  }

  static async start(
    target: BackupTarget,
    { salt = "a", clock = new FakeClock() }: { salt?: string; clock?: FakeClock } = {},
  ): Promise<TestMember> {
    const member = new TestMember(target, salt, clock);
    await member.log.open();
    return member;
  }

  get writer(): BackupWriter {
    return this.#writer!;
  }

  /** Starts a new writer, as after a start or restart of the server. */
  async startWriter(changes: Partial<BackupSettings> = {}): Promise<void> {
    this.problems = new Problems(this.clock);
    const target = new ObservedTarget(new EncryptedTarget(this.target, this.keys, true));
    this.#writer = await BackupWriter.start({
      settings: { ...settings, ...changes },
      target,
      activity: target,
      directory: this.directory,
      ...(this.history && { history: this.history }),
      keyIds: this.keys?.ids ?? [],
      local: {
        readKeyIds: async () => (await this.local.readKeyIds?.()) ?? this.keys?.ids ?? [],
        requireWritable: async (directory) => this.local.requireWritable?.(directory),
      },
      server: this.#server(),
      log: this.log,
      points: new RecoveryPointsFile(
        {
          read: async () => this.pointsText,
          append: async (text) => {
            this.pointsText += text;
          },
          replace: async (text) => {
            this.pointsText = text;
          },
        },
        "one",
      ),
      position: {
        read: async () => this.positionText,
        replace: async (text) => {
          if (this.positionError) throw this.positionError;
          this.positionText = text;
          await this.onPosition?.(text);
        },
      },
      peerPositions: async () => this.peers.map(({ writer }) => writer.positionText),
      member: { clusterId: "c1", memberId: this.memberId, memberName: "one", host: this.host },
      clock: this.clock,
      logger: { ...this.logger, problems: this.problems },
      metrics: createBackupMetrics(this.metrics),
      random: () => this.#timelines++ + this.#salt.charCodeAt(0) * 1000 + (Number(this.memberId) - 1) * 100,
    });
    registerProgress(this.metrics, () => this.#writer?.progress);
  }

  /** Writes and applies requests, each of which creates a revision. */
  async write(count: number, dataBytes = 20): Promise<void> {
    const entries: Entry[] = Array.from({ length: count }, (_, i) => {
      const index = this.#index + 1 + i;
      const data = new TextEncoder().encode(`${this.#salt}${index}`.padEnd(dataBytes, "."));
      return { type: EntryType.normal, term: this.#term as Term, index: index as never, data };
    });
    await this.log.commit(entries);
    this.#index += count;
  }

  /** Starts a new term with an empty entry. */
  async elect(): Promise<void> {
    this.#index++;
    this.#term++;
    const entry = {
      type: EntryType.normal,
      term: this.#term as Term,
      index: this.#index as never,
      data: new Uint8Array(0),
    };
    await this.log.commit([entry]);
  }

  /** Advances the clock in steps of 500 ms, letting pending I/O and promises settle after each. */
  async advance(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 500) {
      await this.clock.advance(500);
      for (let i = 0; i < 20; i++) await settle();
    }
  }

  /** Advances the clock by a minute in fewer steps, which suffice for one upload and for the timers. */
  async advanceMinute(): Promise<void> {
    await this.clock.advance(57_000);
    await this.advance(3000);
  }

  /** The first and the last index of each chain. */
  async chains(): Promise<number[][]> {
    const { histories } = await readCatalog(this.target);
    const chains = histories.flatMap((history) => history.chains);
    return chains.map(({ from, to }) => [from.index, to.index]).sort((a, b) => a[0]! - b[0]!);
  }

  async histories(): Promise<number> {
    return (await readCatalog(this.target)).histories.length;
  }

  /** The age of the latest restorable point, as the metric reports it. */
  get ageSeconds(): number {
    return this.clock.wallMs() / 1000 - this.metric("etclite_backup_newest_timestamp_seconds");
  }

  metric(name: string): number {
    return Number(new RegExp(`^${name} (\\S+)$`, "m").exec(this.metrics.expose())?.[1]);
  }

  #server(): BackedUpServer {
    const position = () => ({
      revision: (this.#index + 1) as Revision,
      compactRevision: 0 as Revision,
      compactedRevision: 0 as Revision,
      appliedIndex: this.#index as never,
      appliedTerm: this.#term as Term,
    });
    const isLeaderReady = () => this.isLeaderReady;
    const isAuthEnabled = () => this.isAuthEnabled;
    return {
      get isAuthEnabled() {
        return isAuthEnabled();
      },
      get isLeaderReady() {
        return isLeaderReady();
      },
      get applied() {
        const { appliedIndex: index, appliedTerm: term, revision } = position();
        return { index, term, revision };
      },
      openSnapshot: async () => ({
        position: position(),
        confState: emptyConfState,
        raftData: new Uint8Array(0),
        totalBytes: snapshotBytes,
        chunks: (function* () {
          yield new Uint8Array(snapshotBytes);
        })(),
        close: () => {},
      }),
      runSteps: (steps, done) => done(finish(steps)),
    };
  }
}
