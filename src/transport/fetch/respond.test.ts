import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { answer, type ResponseSink } from "./respond.ts";

describe("an answer that cannot be begun", () => {
  it("is aborted and told of, and never a rejection", async () => {
    const told: unknown[] = [];
    let aborts = 0;
    const wrong = new Error("a header that HTTP/1.1 does not know");
    const sink: ResponseSink = {
      isGone: false,
      begin() {
        throw wrong;
      },
      write: () => undefined,
      flush() {},
      end() {},
      abort() {
        aborts++;
      },
    };
    for (const response of [new Response("body"), new Response(null, { status: 204 })]) {
      await answer(
        () => response,
        new Request("http://localhost/"),
        { address: "", secure: false },
        sink,
        (cause) => told.push(cause),
      );
    }
    assert.deepEqual(told, [wrong, wrong]);
    assert.equal(aborts, 2);
  });
});

describe("an answer", () => {
  /** Records the calls to a sink in order, and can wait for a specific one. */
  class Told implements ResponseSink {
    readonly isGone = false;
    readonly words: string[] = [];
    #waiting: { word: string; resolve: () => void } | undefined;

    begin(status: number): void {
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

    until(word: string): Promise<void> {
      if (this.words.includes(word)) return Promise.resolve();
      return new Promise((resolve) => {
        this.#waiting = { word, resolve };
      });
    }

    #add(word: string): void {
      this.words.push(word);
      if (this.#waiting?.word === word) this.#waiting.resolve();
    }
  }

  const send = (sink: Told, response: Response): Promise<void> =>
    answer(
      () => response,
      new Request("http://localhost/"),
      { address: "", secure: false },
      sink,
      () => {},
    );

  it("that is there as a whole goes as a whole", async () => {
    const sink = new Told();
    await send(sink, new Response("all of it"));
    assert.deepEqual(sink.words, ["begin 200", "end all of it"]);
  });

  it("that is still being made shows its head, and each piece when it is made", async () => {
    const sink = new Told();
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
    assert.deepEqual(sink.words, ["begin 200", "flush", "write one", "write two", "end "]);
  });

  it("whose first piece is there shows that, and does not wait for the second", async () => {
    const sink = new Told();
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
    assert.deepEqual(sink.words, ["begin 200", "write one", "end "]);
  });

  it("goes as a whole also when its only piece takes long to make", async () => {
    const sink = new Told();
    const pull = (controller: ReadableStreamDefaultController<Uint8Array>) => {
      const endMs = performance.now() + 5;
      while (performance.now() < endMs);
      controller.enqueue(Buffer.from("all"));
      controller.close();
    };
    // A high-water mark of 0 delays producing the chunk until it is read.
    const body = new ReadableStream<Uint8Array>({ pull }, { highWaterMark: 0 });
    await send(sink, new Response(body));
    assert.deepEqual(sink.words, ["begin 200", "end all"]);
  });

  it("that a client takes as fast as it is made leaves turns of the event loop to others", async () => {
    const sink = new Told();
    const pieces = 200;
    let made = 0;
    const body = new ReadableStream<Uint8Array>({
      pull(controller) {
        // Simulate 0.25 ms of work.
        const endMs = performance.now() + 0.25;
        while (performance.now() < endMs);
        controller.enqueue(Buffer.from("x"));
        if (++made === pieces) controller.close();
      },
    });
    let turns = 0;
    let isOver = false;
    const count = (): void => {
      turns++;
      if (!isOver) setImmediate(count);
    };
    setImmediate(count);
    await send(sink, new Response(body));
    isOver = true;
    assert.equal(sink.words.filter((word) => word === "write x").length, pieces);
    assert.ok(turns > 5, `${turns} turns in 50 ms`);
  });
});
