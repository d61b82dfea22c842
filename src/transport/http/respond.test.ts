import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { incomingOf } from "../testing/standard-fetch.ts";
import { type ResponseSink, runHandler } from "./respond.ts";

describe("a response whose head cannot be sent", () => {
  it("is aborted and reported without rejecting", async () => {
    const reported: unknown[] = [];
    let aborts = 0;
    const error = new Error("invalid HTTP/1.1 header");
    const sink: ResponseSink = {
      isClosed: false,
      writeHead() {
        throw error;
      },
      write: () => undefined,
      sendComplete() {},
      flush() {},
      end() {},
      abort() {
        aborts++;
      },
    };
    for (const response of [new Response("body"), new Response(null, { status: 204 })]) {
      await runHandler(
        () => response,
        incomingOf(new Request("http://localhost/")),
        { address: "", secure: false },
        sink,
        (cause) => reported.push(cause),
      );
    }
    assert.deepEqual(reported, [error, error]);
    assert.equal(aborts, 2);
  });
});

describe("a response", () => {
  /** Records the calls to a sink in order, and can wait for a specific one. */
  class RecordingSink implements ResponseSink {
    readonly isClosed = false;
    readonly events: string[] = [];
    #waiting: { event: string; resolve: () => void } | undefined;

    sendComplete(): void {
      this.#add("complete");
    }

    writeHead(status: number): void {
      this.#add(`begin ${status}`);
    }

    write(bytes: Uint8Array): undefined {
      this.#add(`write ${Buffer.from(bytes)}`);
    }

    flush(): void {
      this.#add("flush");
    }

    end(last?: Uint8Array): void {
      this.#add(`end ${last === undefined ? "" : Buffer.from(last)}`);
    }

    abort(): void {
      this.#add("abort");
    }

    until(event: string): Promise<void> {
      if (this.events.includes(event)) return Promise.resolve();
      return new Promise((resolve) => {
        this.#waiting = { event, resolve };
      });
    }

    #add(event: string): void {
      this.events.push(event);
      if (this.#waiting?.event === event) this.#waiting.resolve();
    }
  }

  const send = (sink: RecordingSink, response: Response) =>
    runHandler(
      () => response,
      incomingOf(new Request("http://localhost/")),
      { address: "", secure: false },
      sink,
      () => {},
    );

  it("is sent in one call if it is already complete", async () => {
    const sink = new RecordingSink();
    await send(sink, new Response("all of it"));
    assert.deepEqual(sink.events, ["begin 200", "end all of it"]);
  });

  it("is streamed head first, then chunk by chunk, if it is still being produced", async () => {
    const sink = new RecordingSink();
    let body!: ReadableStreamDefaultController<Uint8Array>;
    const stream = new ReadableStream<Uint8Array>({
      start(controller) {
        body = controller;
      },
    });
    const sent = send(sink, new Response(stream));
    await sink.until("flush");
    body.enqueue(Buffer.from("one"));
    await sink.until("write one");
    body.enqueue(Buffer.from("two"));
    await sink.until("write two");
    body.close();
    await sent;
    assert.deepEqual(sink.events, ["begin 200", "flush", "write one", "write two", "end "]);
  });

  it("sends an available first chunk without waiting for the second", async () => {
    const sink = new RecordingSink();
    let body!: ReadableStreamDefaultController<Uint8Array>;
    const stream = new ReadableStream<Uint8Array>({
      start(controller) {
        body = controller;
        controller.enqueue(Buffer.from("one"));
      },
    });
    const sent = send(sink, new Response(stream));
    await sink.until("write one");
    body.close();
    await sent;
    assert.deepEqual(sink.events, ["begin 200", "write one", "end "]);
  });

  it("is sent in one call even if its only chunk is slow to produce", async () => {
    const sink = new RecordingSink();
    const pull = (controller: ReadableStreamDefaultController<Uint8Array>) => {
      const endMs = performance.now() + 5;
      while (performance.now() < endMs);
      controller.enqueue(Buffer.from("all"));
      controller.close();
    };
    // A high-water mark of 0 delays producing the chunk until it is read.
    const body = new ReadableStream<Uint8Array>({ pull }, { highWaterMark: 0 });
    await send(sink, new Response(body));
    assert.deepEqual(sink.events, ["begin 200", "end all"]);
  });

  it("yields to the event loop when the client keeps up with the producer", async () => {
    const sink = new RecordingSink();
    const chunkCount = 200;
    let produced = 0;
    const body = new ReadableStream<Uint8Array>({
      pull(controller) {
        // Simulate 0.25 ms of work.
        const endMs = performance.now() + 0.25;
        while (performance.now() < endMs);
        controller.enqueue(Buffer.from("x"));
        if (++produced === chunkCount) controller.close();
      },
    });
    let iterations = 0;
    let isOver = false;
    const count = (): void => {
      iterations++;
      if (!isOver) setImmediate(count);
    };
    setImmediate(count);
    await send(sink, new Response(body));
    isOver = true;
    assert.equal(sink.events.filter((event) => event === "write x").length, chunkCount);
    assert.ok(iterations > 5, `${iterations} event-loop iterations in 50 ms`);
  });
});
