/** The files of a stopped member, in memory. Only the salvage of corrupt rows is a model. */
import type { Entry } from "../../codec/raftpb/entry.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { noBytes, sameBytes } from "../../lib/bytes.ts";
import { jumpRevisions, type Revision } from "../../lib/ids.ts";
import type { RevisionBump } from "../../replication/raft/revision-bump.ts";
import { appliedPosition } from "../../replication/raft/start/stored-state.ts";
import type { Backend, CheckResult, Version } from "../../storage/backend/backend.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import type { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import type { Salvaged, SalvagedMeta } from "../../storage/backend/sqlite/check/salvage.ts";
import { openWal } from "../../storage/wal/open.ts";
import { replaceWal, salvageWal } from "../../storage/wal/salvage.ts";
import type { RebaseFailure, RepairFailure } from "../facts.ts";
import { type BaseSource, UnfitBaseError } from "../rebuild/base-source.ts";
import { type Rebuilder, tryRebase, tryRepair, type WithSources } from "../rebuild/perform.ts";
import { clusterSources, type RepairSite, singleSources } from "../rebuild/rebuild-member.ts";
import type { OldDatabase } from "../rebuild/rebuild-store.ts";
import { surveyWal } from "../rebuild/survey-wal.ts";
import type { RepairReport } from "../report.ts";
import type { RebaseStep, RepairStep } from "../steps.ts";
import { databaseOf, type Frame, keysOf, newBackend, walOf } from "./member-log.ts";

const everything = Number.MAX_SAFE_INTEGER;

/** What is wrong with a database. */
export interface Corruption extends Partial<Omit<Salvaged, "placeholders">> {
  /** The keys whose values are corrupt. A value that the WAL still has is found. */
  readonly corruptKeys?: readonly string[];
  readonly seal?: SalvagedMeta["seal"];
  readonly wasClosed?: boolean;
}

/** Returns what a salvage would read of `backend`. */
export function salvageOf(backend: Backend, corruption: Corruption = {}): OldDatabase {
  const { corruptKeys = [], incompleteBuckets = [], seal = "matches", wasClosed = false } = corruption;
  const { position } = backend;
  const metaOf = (buckets: readonly string[]) =>
    buckets
      .filter((bucket) => !incompleteBuckets.includes(bucket))
      .flatMap((bucket) => backend.meta(bucket, undefined, everything).map((row) => ({ bucket, ...row })));

  return {
    position,
    wasClosed,
    close() {},
    readMeta: async (buckets) => ({ meta: metaOf(buckets), incompleteBuckets: [...incompleteBuckets], seal }),

    async copyTo(target, { buckets, expendableBuckets, findValues }) {
      const needed = incompleteBuckets.find((bucket) => !expendableBuckets.includes(bucket));
      if (needed !== undefined) throw new BackendCorruptError("store.db", needed, "a row is corrupt");

      const all = backend.history({ revision: 0 as Revision, sub: 0 }, everything, everything);
      let placeholders = all.filter(({ key }) => corruptKeys.includes(key));
      if (placeholders.length > 0) {
        await findValues?.((key, value) => {
          const isFound = (lost: Version) => lost.key === toBinaryKey(key) && sameBytes(lost.value, value);
          placeholders = placeholders.filter((lost) => !isFound(lost));
        });
      }

      const versions = all.map((one) => (placeholders.includes(one) ? { ...one, value: noBytes } : one));
      await target.write({ ...position, versions, meta: metaOf(buckets), isImport: true });

      const hasLostVersions = placeholders.length > 0;
      return {
        placeholders,
        hasLostVersions,
        unidentified: [],
        gaps: [],
        doubts: [],
        incompleteBuckets,
        ...corruption,
      };
    },
  };
}

export interface MemberFiles extends Corruption {
  /** Undefined if it is missing. */
  readonly wal?: readonly Frame[];
  readonly hasCorruptIds?: boolean;
  /** The entries that the database has. Undefined if not even its position is readable. */
  readonly applied?: readonly Entry[] | undefined;
  /** The result of a check of the database. Default: "unreadable", as for a corrupt value. */
  readonly check?: CheckResult["kind"];
  readonly rejected?: readonly number[];
}

type Result = RepairReport | RepairFailure | RebaseFailure;

export class StoppedMember {
  readonly files: Awaited<ReturnType<typeof walOf>>;
  /** Undefined while it is unreadable. */
  database: MemoryBackend | undefined;
  /** The bumps that were recorded for the backup. */
  readonly bumps: RevisionBump[] = [];
  /** What the latest installation has recorded. */
  installed: Parameters<RepairSite["install"]>[0] | undefined;
  /** How many new databases were started. */
  copies = 0;
  /** Replaces parts of the site. */
  overrides: Partial<RepairSite> = {};
  #given: MemberFiles;
  #staged: MemoryBackend | undefined;

  private constructor(
    given: MemberFiles,
    files: StoppedMember["files"],
    database: MemoryBackend | undefined,
  ) {
    this.#given = given;
    this.files = files;
    this.database = database;
  }

  static async with(given: MemberFiles): Promise<StoppedMember> {
    const files = await walOf(given.wal ?? [], given.hasCorruptIds);
    if (given.wal === undefined) await files.disk.remove(files.disk.paths()[0]!);
    return new StoppedMember(given, files, given.applied && (await databaseOf(given.applied)));
  }

  get site(): RepairSite {
    const { files } = this;
    const { rejected = [], check = "unreadable" } = this.#given;
    const createBackend = async () => {
      this.copies++;
      this.#staged = newBackend();
      return this.#staged;
    };

    return {
      files,
      rejected,
      openWal: (from) => openWal({ ...files, metadata: noBytes, segmentBytes: 8192 }, from),
      openOld: async () => {
        if (this.database === undefined) throw new BackendCorruptError("store.db", "header", "it is corrupt");
        return salvageOf(this.database, this.#given);
      },
      checkOld: async () => ({ kind: check }) as CheckResult,
      updateOld: (_lastIndex, work) => work(this.database!, async (made) => void this.bumps.push(made)),
      stage: (build) => build({ createBackend, createPath: () => Promise.reject(new Error("no paths")) }),
      install: (change) => this.#install(change),
      ...this.overrides,
    };
  }

  async #install(change: Parameters<RepairSite["install"]>[0]): Promise<string> {
    this.installed = change;
    if (change.bump !== undefined) this.bumps.push(change.bump);

    // The record of the rejections stays with the old database.
    this.#given = { check: "intact" };
    this.database = this.#staged!;
    this.database.reopen();

    if (change.replacement !== undefined) await replaceWal(this.files, change.replacement);
    return "the quarantine";
  }

  get rebuilder(): Rebuilder {
    const { files } = this;
    return { withSite: (work) => work(this.site), surveyWal: () => surveyWal(files), clock: files.clock };
  }

  /** By default, it may lose nothing. */
  repair(step: Partial<RepairStep> = {}, rebuilder: Partial<Rebuilder> = {}) {
    const defaults = { action: "repair", lossMax: "nothing", isListedAlone: true } as const;
    return tryRepair({ ...defaults, ...step }, { ...this.rebuilder, ...rebuilder });
  }

  /** By default, any base of a single member will do. */
  rebase(withSources: WithSources, step: Partial<RebaseStep> = {}, rebuilder: Partial<Rebuilder> = {}) {
    const defaults = { action: "rebase", isSingle: true, indexMin: 0, revisionMin: 0 } as const;
    return tryRebase({ ...defaults, ...step }, { ...this.rebuilder, ...rebuilder }, withSources);
  }

  /** What the WAL has after the database. */
  log() {
    return salvageWal(this.files, appliedPosition(this.database!.position));
  }

  /** Applies that, as a start does, and returns the keys. They are followed by ", bumped" after a bump. */
  async start(): Promise<string> {
    const database = await databaseOf((await this.log()).entries, this.database!);
    return keysOf(database) + (database.position.revision > jumpRevisions ? ", bumped" : "");
  }

  /** Returns the kind of a step's failure, or else the keys after a start. */
  async outcomeOf(step: Result | Promise<Result>): Promise<string> {
    const result = await step;
    return "kind" in result ? result.kind : this.start();
  }
}

/** A source with one base for each log. It takes the first that is long enough, or fails with that error. */
export function sourceOf(name: string, ...bases: readonly (readonly Entry[] | Error)[]): BaseSource {
  return {
    name,
    async fetch({ indexMin, revisionMin = 0 }, staging) {
      const base = bases.find((one) => one instanceof Error || one.length >= Math.max(indexMin, revisionMin));
      if (base === undefined) throw new UnfitBaseError("it has no base");
      if (base instanceof Error) throw base;
      return databaseOf(base, await staging.createBackend());
    },
  };
}

export const peerOf = (base: readonly Entry[] | Error): BaseSource => ({
  ...sourceOf("a peer", base),
  isPeer: true,
});

/** The sources of a single member whose backup has `bases`. */
export const backupWith =
  (...bases: readonly (readonly Entry[] | Error)[]): WithSources =>
  (_, use) =>
    use(singleSources([sourceOf("the backup", ...bases)]));

/** The sources of a member of a cluster. */
export const clusterWith =
  (source: BaseSource, hasSilentVoter = false): WithSources =>
  (_, use) =>
    use(source.isPeer ? clusterSources([source], []) : clusterSources([], [source]), {
      hasLeader: true,
      hasSilentVoter,
    });
