/**
 * A client that sends one request at a time, so that each acknowledgement has a position on the disk, and the
 * checks of what a restarted server returns.
 */
import { KV } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { Random } from "../../framework/random.ts";
import type { ServerProcess } from "../../framework/server-process.ts";
import { Api, type Change } from "../crash/api.ts";
import { checkRows, Model, sameChanges, show, WrongDataError } from "../crash/model.ts";
import { readHistory } from "../crash/verify.ts";
import type { Progress } from "./timeline.ts";

/** Ranges of value sizes in bytes. */
const sizes = {
  /** Stored in SQLite's rows. */
  small: [1, 1_500],
  /**
   * Stored in the value file. Some of these WAL writes cover exactly one page, which F2FS treats differently.
   */
  page: [3_000, 4_000],
  /** Too large for direct I/O, so the WAL writes them through the page cache. */
  large: [66_000, 160_000],
} as const;

type Size = keyof typeof sizes;

const keys = 40;

export class Workload implements Progress {
  readonly model = new Model();
  compactRevision = 0;
  readonly #random: Random;
  #api: Api | undefined;
  #onAcknowledged: ((progress: Progress) => void) | undefined;

  constructor(random: Random) {
    this.#random = random;
  }

  get revision(): number {
    return this.model.revision;
  }

  /** Sends the following requests to `url`. */
  connect(url: string, onAcknowledged?: (progress: Progress) => void): Api {
    this.close();
    this.#api = new Api(url);
    this.#onAcknowledged = onAcknowledged;
    return this.#api;
  }

  close(): void {
    this.#api?.close();
  }

  /** Puts `count` values, each with a random one of the sizes in `mix`. */
  async put(count: number, ...mix: readonly Size[]): Promise<void> {
    const random = this.#random;
    for (let i = 0; i < count; i++) {
      const [low, high] = sizes[random.pick(mix)];
      const length = random.between(low, high);
      const value = Buffer.from(random.bytes(length)).toString("base64").slice(0, length);
      const changes: Change[] = [{ key: `key/${random.below(keys)}`, value, lease: 0n }];

      const revision = await this.#api!.change(changes);
      this.model.append(changes);
      if (revision !== this.revision)
        throw new Error(`a put got revision ${revision}, expected ${this.revision}`);
      this.#onAcknowledged?.(this);
    }
  }

  /** Compacts all but the last few revisions, and waits until the database has removed them. */
  async compact(): Promise<void> {
    const revision = this.revision - 3;
    await this.#api!.call(KV.method.compact, { revision: BigInt(revision), physical: true });
    this.compactRevision = revision;
    this.#onAcknowledged?.(this);
  }

  /**
   * Returns how far a server's data reaches.
   * @throws WrongDataError unless its keys and its history are those of a revision of the model.
   */
  async inspect({ url }: ServerProcess): Promise<Progress> {
    const api = new Api(url);
    try {
      const { rows, revision } = await api.readAll(0);
      if (revision > this.revision) {
        throw new WrongDataError(
          `the revision has jumped to ${revision}: the server has found that it lost writes`,
        );
      }
      checkRows(`at revision ${revision}`, rows, this.model.rowsAt(revision));

      const { compactRevision, history } = await readHistory(api, revision);
      for (const [index, changes] of history.entries()) {
        const at = revision - history.length + 1 + index;
        if (sameChanges(changes, this.model.at(at))) continue;
        throw new WrongDataError(`revision ${at} is ${show(changes)}, expected ${show(this.model.at(at))}`);
      }
      return { revision, compactRevision };
    } finally {
      api.close();
    }
  }
}
