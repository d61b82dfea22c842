import type { HpackDecoder } from "../../hpack/decoder.ts";
import type { BdpPing } from "../bdp-ping.ts";
import type { BlockCache } from "../block-cache.ts";
import type { FloodGuard } from "../flood-guard.ts";
import type { FrameWriter } from "../frame-writer.ts";
import type { HeadMemo } from "../head-memo.ts";
import type { Input } from "../input.ts";
import type { Keepalive } from "../keepalive.ts";
import type { ConnectionLimits } from "../limits.ts";
import type { ErrorCode } from "../protocol.ts";
import type { ReceiveWindow } from "../receive-window.ts";
import type { RequestHead } from "../request-head.ts";
import type { SendQueue } from "../send-queue.ts";
import type { Http2Stream } from "../stream.ts";
import type { StreamTable } from "../stream-table.ts";

/** A partial header block that is waiting for CONTINUATION frames. */
export interface HeaderAssembly {
  readonly streamId: number;
  readonly isEnd: boolean;
  readonly dependsOnItself: boolean;
  /** Has the capacity for the largest block, of which `length` bytes have arrived. */
  readonly block: Buffer;
  length: number;
  frames: number;
}

/** The part of a connection that the frame handlers operate on. */
export interface FrameConnection {
  readonly environment: { readonly onFields: ((fields: readonly string[]) => void) | undefined };
  readonly limits: ConnectionLimits;
  readonly account: { readonly isAnonymous: boolean };
  readonly frames: FrameWriter;
  readonly input: Input;
  readonly receiving: ReceiveWindow;
  readonly sending: SendQueue;
  readonly hpack: HpackDecoder;
  readonly cache: BlockCache;
  readonly heads: HeadMemo;
  readonly guard: FloodGuard;
  readonly keepalive: Keepalive;
  readonly bdpPing: BdpPing;
  readonly streams: StreamTable;
  lastStreamId: number;
  peerInitialWindow: number;
  assembly: HeaderAssembly | undefined;
  checkNotIdle(streamId: number, what: string): void;
  onLateFrame(streamId: number, what: string): void;
  onPeerHeaderTable(bytes: number): void;
  onPingAck(bytes: Buffer, start: number): void;
  openStream(id: number, head: RequestHead, isEnd: boolean): void;
  onRemoteEnd(stream: Http2Stream): void;
  onPeerReset(stream: Http2Stream, code: ErrorCode): void;
  schedule(stream: Http2Stream): void;
  requestFlush(): void;
}
