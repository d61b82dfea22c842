import type { CoarseTimers, TimerEntry, TimerTarget } from "../timers/coarse-timers.ts";
import type { FrameWriter } from "./frame-writer.ts";
import type { Output } from "./output.ts";
import { readUint32 } from "./protocol.ts";

interface BdpConnection {
  readonly environment: { readonly timers: CoarseTimers };
  readonly frames: FrameWriter;
  readonly output: Output;
  readonly peerInitialWindow: number;
}

/** The payload that distinguishes grpc-go's BDP pings from its keepalive pings. */
const bdpPayload = Buffer.of(2, 4, 16, 16, 9, 14, 7, 7);
const [payloadHigh, payloadLow] = [readUint32(bdpPayload, 0), readUint32(bdpPayload, 4)];

const ackDelayMaxMs = 1_000;

/**
 * Delays the acknowledgement of the pings with which grpc-go estimates the bandwidth-delay product (BDP).
 *
 * The client sends such a ping whenever it receives DATA and has none outstanding. Immediate acknowledgements
 * therefore double the reads and writes of both sides for small calls. The client has no timeout for these
 * pings, and uses them only to enlarge its windows if it receives two thirds of a window before the
 * acknowledgement. So the acknowledgement waits until half a window has been sent since the previous one,
 * which does not delay it for a large response.
 */
export class BdpPing implements TimerTarget {
  readonly #connection: BdpConnection;
  /** Armed while an acknowledgement is delayed. */
  #timer: TimerEntry | undefined = undefined;
  /** Position of the previous acknowledgement in the connection's output. */
  #ackedAtBytes = 0;

  constructor(connection: BdpConnection) {
    this.#connection = connection;
  }

  /**
   * Takes over the acknowledgement of a BDP ping with the payload `bytes[start, start + 8)`. Returns false
   * for any other ping, which the caller must acknowledge.
   */
  accept(bytes: Buffer, start: number): boolean {
    const isBdp = readUint32(bytes, start) === payloadHigh && readUint32(bytes, start + 4) === payloadLow;
    if (!isBdp || this.#timer !== undefined) return false;
    if (this.#isDue) this.#acknowledge();
    else this.#timer = this.#connection.environment.timers.arm(ackDelayMaxMs, this);
    return true;
  }

  /** Appends the delayed acknowledgement to the output if it is due. Call it before each flush. */
  update(): void {
    if (this.#timer !== undefined && this.#isDue) this.#acknowledge();
  }

  onTimer(): void {
    this.#acknowledge();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  get #outputBytes(): number {
    const { output } = this.#connection;
    return output.sentBytes + output.length;
  }

  get #isDue(): boolean {
    return this.#outputBytes - this.#ackedAtBytes >= this.#connection.peerInitialWindow / 2;
  }

  #acknowledge(): void {
    this.stop();
    this.#ackedAtBytes = this.#outputBytes;
    this.#connection.frames.ping(bdpPayload, 0, true);
  }
}
