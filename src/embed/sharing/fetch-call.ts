/**
 * A guest's `fetch`, as a call to its holder. The holder's own handler serves it, with the same checks.
 *
 * The call's metadata has the method, the URL and the headers. The guest sends one chunk of the body for each
 * `pull`, and half-closes the call at its end. A request that the holder has not started therefore still has
 * its body.
 */
import type { UnderlyingDefaultSource } from "node:stream/web";
import type { OpenCall, StreamListener } from "../../client/call-channel.ts";
import { onAbort } from "../../client/waiting.ts";
import { EtcdError } from "../../codec/errors/etcd-error.ts";
import { noBytes } from "../../lib/bytes.ts";
import { holdProcess } from "../../runtime/process/lifetime.ts";
import { canceledResponse, unavailableResponse } from "../../transport/http/standard-responses.ts";
import type { EmbeddedMember } from "../embedded-member.ts";
import type { CallHead, Role } from "../role.ts";
import { creditBytes, fromJson, toJson } from "./frames.ts";

export const fetchPath = "fetch";

/** The first byte of each of the holder's messages. */
const Part = { pull: 1, head: 2, chunk: 3 } as const;

interface ResponseHead {
  readonly status: number;
  readonly headers: [name: string, value: string][];
  readonly hasBody: boolean;
}

/** @see Role.fetch @throws TypeError if the request's body has been read. */
export async function forwardFetch(
  request: Request,
  guest: Pick<Role, "openNow">,
): Promise<Response | undefined> {
  request.body?.getReader().releaseLock();

  const forwarded = new ForwardedFetch(request);
  const metadata = [[":method", request.method], [":url", request.url], ...request.headers] as const;
  const call = guest.openNow({ path: fetchPath, metadata }, forwarded);
  return call && forwarded.start(call);
}

/** The guest's side. It keeps the process alive until the response has ended. */
class ForwardedFetch implements StreamListener {
  /** Stays referenced, because on Node the signal of a collected `Request` no longer fires. */
  readonly #request: Request;
  readonly #response = Promise.withResolvers<Response | undefined>();
  #call!: OpenCall;
  #reader: ReadableStreamDefaultReader<Uint8Array> | undefined;
  #output: ReadableStreamDefaultController<Uint8Array> | undefined;
  #releaseProcess: (() => void) | undefined;
  #ignoreSignal: (() => void) | undefined;

  constructor(request: Request) {
    this.#request = request;
  }

  start(call: OpenCall): Promise<Response | undefined> {
    this.#call = call;
    this.#releaseProcess = holdProcess();
    this.#ignoreSignal = onAbort(this.#request.signal, () => this.#onDisconnect());
    return this.#response.promise;
  }

  onMessage(message: Uint8Array): boolean {
    const payload = message.subarray(1);
    if (message[0] === Part.pull) this.#sendChunk().catch(() => this.#onDisconnect());
    else if (message[0] === Part.head) this.#onHead(fromJson(payload));
    else this.#output!.enqueue(payload);

    return this.#output === undefined || this.#output.desiredSize! > 0;
  }

  async #sendChunk(): Promise<void> {
    this.#reader ??= this.#request.body?.getReader();
    const chunk = (await this.#reader?.read())?.value;
    if (chunk === undefined) this.#call.halfClose();
    else this.#call.send(chunk);
  }

  #onHead({ status, headers, hasBody }: ResponseHead): void {
    const source: UnderlyingDefaultSource<Uint8Array> = {
      start: (controller) => {
        this.#output = controller;
      },
      pull: () => this.#call.resume(),
      cancel: () => this.#cancel(),
    };
    const strategy = { highWaterMark: creditBytes, size: (chunk: Uint8Array) => chunk.length };
    const body = hasBody ? new ReadableStream(source, strategy) : null;
    this.#response.resolve(new Response(body, { status, headers }));
  }

  onEnd(error: EtcdError | undefined, isUnprocessed: boolean): void {
    this.#finish();
    if (error === undefined) {
      this.#output?.close();
      return;
    }

    this.#output?.error(new Error(error.message));
    this.#response.resolve(isUnprocessed ? undefined : unavailableResponse(error.message));
  }

  /** @see StandardExchange, whose behaviour this repeats. */
  #onDisconnect(): void {
    this.#cancel();
    this.#response.resolve(canceledResponse());
    setImmediate(() => this.#output?.error(this.#request.signal.reason));
  }

  #cancel(): void {
    this.#call.cancel();
    this.#finish();
  }

  #finish(): void {
    this.#ignoreSignal?.();
    this.#releaseProcess?.();
    this.#releaseProcess = undefined;
  }
}

/** The holder's side. The member must be serving. */
export class ServedFetch implements OpenCall {
  readonly #listener: StreamListener;
  readonly #canceled = new AbortController();
  /** Receives the request's body. */
  #input!: ReadableStreamDefaultController<Uint8Array>;
  #onResume: (() => void) | undefined;

  constructor(member: EmbeddedMember, { metadata }: CallHead, listener: StreamListener) {
    this.#listener = listener;
    this.#respond(member, metadata).then(
      () => this.#end(undefined),
      (error: unknown) => this.#end(EtcdError.from(error)),
    );
  }

  send(chunk: Uint8Array): void {
    this.#input.enqueue(chunk);
  }

  halfClose(): void {
    this.#input.close();
  }

  resume(): void {
    this.#onResume?.();
  }

  cancel(): void {
    this.#canceled.abort();
    this.resume();
  }

  async #respond(member: EmbeddedMember, [method, url, ...fields]: CallHead["metadata"]): Promise<void> {
    const source: UnderlyingDefaultSource<Uint8Array> = {
      start: (controller) => {
        this.#input = controller;
      },
      pull: () => this.#write(Part.pull, noBytes),
    };
    const body = new ReadableStream(source, { highWaterMark: 0 });
    const request = {
      method: method![1],
      url: url![1],
      headers: fields,
      body,
      signal: this.#canceled.signal,
    };

    const { status, headers, body: chunks } = (await member.fetch(request, { holdsProcess: false }))!;
    await this.#write(Part.head, toJson({ status, headers: [...headers], hasBody: chunks !== null }));
    for await (const chunk of chunks ?? []) await this.#write(Part.chunk, chunk);
  }

  /** Resolves when the guest can take more. */
  async #write(part: number, payload: Uint8Array): Promise<void> {
    if (this.#canceled.signal.aborted) return;

    const wantsMore = this.#listener.onMessage(Buffer.concat([Uint8Array.of(part), payload]));
    if (wantsMore || part !== Part.chunk) return;

    await new Promise<void>((resolve) => {
      this.#onResume = resolve;
    });
  }

  #end(error: EtcdError | undefined): void {
    if (!this.#canceled.signal.aborted) this.#listener.onEnd(error, false);
  }
}
