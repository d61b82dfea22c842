import type { Clock } from "../lib/clock.ts";
import type { MemberId } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import type { HttpClient } from "../transport/http1/client/client.ts";
import type { LocalIdentity } from "./cluster-headers.ts";
import type { PeerLimits } from "./limits.ts";
import type { PeerSeries } from "./peer-metrics.ts";
import type { PeerStatus } from "./peer-status.ts";
import type { UrlPicker } from "./url-picker.ts";

/** What the streams, the pipeline, the snapshot uploader and the prober of one peer share. */
export interface PeerContext {
  readonly local: LocalIdentity;
  readonly peerId: MemberId;
  readonly picker: UrlPicker;
  readonly status: PeerStatus;
  readonly series: PeerSeries;
  readonly client: HttpClient;
  readonly limits: PeerLimits;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when queued messages were lost. */
  readonly onLost: () => void;
  readonly onLocalRemoved: () => void;
}
