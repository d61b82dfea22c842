/** A client that watches a range, switching between members and resuming from its last revision. */
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { WatchRequestSchema, WatchResponseSchema } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { WatchCheck } from "../check/watch-check.ts";
import type { OpenStream } from "./client-network.ts";
import { anyMember, bytesOf, type Workload } from "./workload.ts";

export class WatchClient {
  readonly #workload: Workload;
  readonly check: WatchCheck;
  #stream: OpenStream | undefined;
  /** Sequence number of the current stream. Messages from earlier streams are ignored. */
  #streams = 0;

  constructor(workload: Workload, check: WatchCheck) {
    this.#workload = workload;
    this.check = check;
  }

  start(): void {
    this.#connect();
    this.#scheduleDisruption();
  }

  #connect(): void {
    const { network, cluster, random, fail } = this.#workload;
    const number = ++this.#streams;
    this.check.reconnected();
    const again = () => cluster.events.after(20 + random.below(300), () => this.#connect());
    const member = anyMember(this.#workload);
    const wasCorrupt = member.hasUnusableData;
    this.#stream = network.open(member, "/etcdserverpb.Watch/Watch", {
      onMessage: (bytes) => {
        if (number !== this.#streams) return;
        try {
          const response = fromBinary(WatchResponseSchema, bytes);
          // A member cancels a watch that needs one of its corrupt rows, and the client resumes elsewhere.
          const isCorrupt = wasCorrupt || member.hasUnusableData;
          const needsCorruptRow = isCorrupt && response.cancelReason.startsWith("etclite: corrupt data");
          if (!needsCorruptRow) this.check.received(response);
          // A compacted watch is canceled; resume at the compact revision.
          if (response.canceled) {
            this.#stream?.close();
            again();
          }
        } catch (error) {
          fail(error);
        }
      },
      onEnd: () => {
        if (number === this.#streams) again();
      },
    });
    const { from, to } = this.check.range;
    const request = create(WatchRequestSchema, {
      requestUnion: {
        case: "createRequest",
        value: {
          key: bytesOf(from),
          rangeEnd: bytesOf(to),
          startRevision: BigInt(this.check.next),
          progressNotify: random.chance(0.5),
        },
      },
    });
    this.#stream.send(toBinary(WatchRequestSchema, request));
  }

  /** Occasionally stops reading for a while, or switches to another member. */
  #scheduleDisruption(): void {
    const { cluster, random, isOver } = this.#workload;
    cluster.events.after(random.below(4_000), () => {
      if (isOver()) return;
      const stream = this.#stream;
      if (random.chance(0.5)) {
        stream?.pause();
        cluster.events.after(random.below(2_000), () => stream?.resume());
      } else {
        stream?.close();
        this.#connect();
      }
      this.#scheduleDisruption();
    });
  }
}
