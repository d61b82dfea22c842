/**
 * A member known only from its requests, because the entry that added it is not applied here yet. Messages to
 * it use the pipeline until then.
 */

import type { Message } from "../codec/raftpb/message.ts";
import type { MemberId } from "../lib/ids.ts";
import type { PeerEnvironment } from "./peer.ts";
import type { PeerSeries } from "./peer-metrics.ts";
import { PeerStatus } from "./peer-status.ts";
import { Pipeline } from "./pipeline.ts";
import { UrlPicker } from "./url-picker.ts";

export class Remote {
  readonly #status: PeerStatus;
  readonly #series: PeerSeries;
  readonly #pipeline: Pipeline;

  /** @throws Error if `urls` is empty or invalid. */
  constructor(id: MemberId, urls: readonly string[], series: PeerSeries, environment: PeerEnvironment) {
    const { clock, logger, local, client, limits, onUnreachable, onLocalRemoved } = environment;
    this.#series = series;
    this.#status = new PeerStatus(id, clock, logger, series);
    const picker = new UrlPicker(urls);
    const shared = { local, peerId: id, picker, status: this.#status, series, client, limits, clock, logger };
    this.#pipeline = new Pipeline({ ...shared, onLost: () => onUnreachable(id), onLocalRemoved });
  }

  send(message: Message): void {
    if (!this.#pipeline.send(message)) this.#series.sentFailures.inc();
  }

  stop(): void {
    this.#pipeline.stop();
    this.#status.forget();
  }
}
