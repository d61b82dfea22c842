/** Finds the messages in the body of a Connect or gRPC-web request, as its chunks arrive. */
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { Deframer } from "../../../transport/grpc-server/deframer.ts";
import { Base64Decoder } from "../base64-body.ts";
import { messageTooLarge } from "../status.ts";
import type { Protocol } from "./protocols.ts";

/** Reads a body in which each message has an envelope: a byte of flags and the message's length. */
export class EnvelopeReader {
  readonly #deframer = new Deframer();
  readonly #base64: Base64Decoder | undefined;
  readonly #messageBytesMax: number;

  constructor(protocol: Protocol, messageBytesMax: number) {
    this.#base64 = protocol.isBase64 ? new Base64Decoder() : undefined;
    this.#messageBytesMax = messageBytesMax;
  }

  /** The bytes that `take` has not returned yet. */
  get heldBytes(): number {
    return this.#deframer.heldBytes;
  }

  append(chunk: Uint8Array): void {
    const bytes = this.#base64?.decode(chunk) ?? chunk;
    if (bytes.length > 0) this.#deframer.append(bytes, 0, bytes.length);
  }

  /**
   * Returns the next complete message, if any.
   * @throws EtcdError for a compressed or oversized message, as soon as its prefix has arrived.
   */
  take(): Uint8Array | undefined {
    const deframer = this.#deframer;
    if (!deframer.hasPrefix) return undefined;

    const { messageFlag, messageLength } = deframer;
    if (messageFlag !== 0) throw protocolError(`expected an uncompressed message, got flags ${messageFlag}`);
    if (messageLength > this.#messageBytesMax) throw messageTooLarge(messageLength, this.#messageBytesMax);

    return deframer.hasMessage ? deframer.take() : undefined;
  }

  /**
   * Call at the end of the body.
   * @throws EtcdError InvalidArgument if a message is incomplete.
   */
  end(): void {
    this.#base64?.end();
    if (this.heldBytes > 0) throw protocolError("the request body ends inside a message");
  }
}

/**
 * Reads the body of a method that takes exactly one request. Its methods throw an EtcdError if the body is
 * invalid.
 */
export interface SingleMessageReader {
  readonly heldBytes: number;
  append(chunk: Uint8Array): void;
  /** Call at the end of the body. Returns the message. */
  end(): Uint8Array;
}

export function singleMessageReader(protocol: Protocol, messageBytesMax: number): SingleMessageReader {
  const hasEnvelopes = protocol.trailer !== undefined;
  if (!hasEnvelopes) return new BareMessageReader(messageBytesMax);
  return new SingleEnvelopeReader(new EnvelopeReader(protocol, messageBytesMax));
}

/** In a unary Connect call, the body is the message. */
class BareMessageReader implements SingleMessageReader {
  heldBytes = 0;
  readonly #chunks: Uint8Array[] = [];
  readonly #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  append(chunk: Uint8Array): void {
    this.#chunks.push(chunk);
    this.heldBytes += chunk.length;
    if (this.heldBytes > this.#bytesMax) throw messageTooLarge(this.heldBytes, this.#bytesMax);
  }

  end(): Uint8Array {
    return this.#chunks.length === 1 ? this.#chunks[0]! : Buffer.concat(this.#chunks);
  }
}

class SingleEnvelopeReader implements SingleMessageReader {
  readonly #envelopes: EnvelopeReader;
  #message: Uint8Array | undefined;

  constructor(envelopes: EnvelopeReader) {
    this.#envelopes = envelopes;
  }

  get heldBytes(): number {
    return (this.#message?.length ?? 0) + this.#envelopes.heldBytes;
  }

  append(chunk: Uint8Array): void {
    const envelopes = this.#envelopes;
    envelopes.append(chunk);
    for (let message = envelopes.take(); message; message = envelopes.take()) {
      if (this.#message !== undefined) throw cardinalityError("more than one");
      this.#message = message;
    }
  }

  end(): Uint8Array {
    this.#envelopes.end();
    if (this.#message === undefined) throw cardinalityError("none");
    return this.#message;
  }
}

const protocolError = (problem: string) =>
  new EtcdError(GrpcCode.invalidArgument, `protocol error: ${problem}`);

const cardinalityError = (count: string) =>
  new EtcdError(GrpcCode.unimplemented, `protocol error: expected one request message, got ${count}`);
