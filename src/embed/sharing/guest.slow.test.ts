/** A guest against a holder whose frames the test writes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { put } from "../../client/methods/kv.ts";
import { errors } from "../../codec/errors/table.ts";
import { silentLogger as logger } from "../../lib/logger.ts";
import { holdProcess } from "../../runtime/process/lifetime.ts";
import { toPlainError } from "../role.ts";
import { storeSettingsOf } from "../store-settings.ts";
import { listenPrivately } from "./address.ts";
import { FrameSocket, FrameType, type Greeting, sharingVersion, toJson } from "./frames.ts";
import { Guest } from "./guest.ts";
import { obstacles } from "./obstacles.ts";

const ignore = () => {};
const settings = storeSettingsOf(undefined, { dataDir: "unused" });
const greeting: Greeting = {
  version: sharingVersion,
  pid: 1,
  identity: "",
  fingerprint: settings.fingerprint,
  firstQuery: { run: 7, id: 100, revision: 10 },
};

/** Attaches to a holder that runs `respond` when two puts have arrived, and ends. Resolves as `use` does. */
async function withHolder<T>(
  greeting: Greeting,
  respond: (responses: FrameSocket) => void,
  use: (attached: Awaited<ReturnType<typeof Guest.attach>>) => Promise<T>,
): Promise<T> {
  const sockets: FrameSocket[] = [];
  const onFrame = (type: FrameType, id: number) => {
    const responses = sockets[0]!;
    if (type === FrameType.hello) responses.send(FrameType.greeting, 1, toJson(greeting));
    if (type === FrameType.join) responses.send(FrameType.join, 0);
    if (type !== FrameType.open || id !== 2) return;

    respond(responses);
    responses.end();
  };

  const releaseProcess = holdProcess();
  const listening = await listenPrivately((socket) => {
    sockets.push(new FrameSocket(socket, logger, { onFrame, onClose: ignore }));
  });
  try {
    const guest = await Guest.attach({
      address: listening.address,
      identity: "",
      isTrusted: async () => true,
      settings,
      owner: undefined,
      listener: { onChange: ignore },
      logger,
      signal: new AbortController().signal,
    });
    return await use(guest);
  } finally {
    listening.close();
    releaseProcess();
  }
}

/** Resolves with the guest's queries. */
const queriesAfter = (respond: (responses: FrameSocket) => void) =>
  withHolder(greeting, respond, async (guest) => {
    assert.ok(guest instanceof Guest);

    for (const _ of [1, 2])
      guest.openNow({ path: put.path, metadata: [] }, { onMessage: () => true, onEnd: ignore });
    return (await guest.disconnected).map(({ query }) => query);
  });

describe("a guest", { timeout: 120_000 }, () => {
  it("rejects a holder that has another protocol, or cannot report the outcome of a write", async () => {
    const { firstQuery: _, ...withoutQuery } = greeting;
    for (const other of [{ ...greeting, version: sharingVersion + 1 }, withoutQuery]) {
      await withHolder(other, ignore, async (attached) => {
        assert.ok(attached !== undefined && !(attached instanceof Guest));
        assert.ok(Object.values(attached).includes(obstacles.version));
      });
    }
  });
});

describe("a guest whose holder has ended", { timeout: 120_000 }, () => {
  it("names an announced revision for a write that the holder had not received", async () => {
    const queries = await queriesAfter((responses) =>
      responses.send(FrameType.revision, 1, toJson({ revision: 11, unappliedIds: [] })),
    );
    assert.deepEqual(queries, [
      { run: 7, id: 101, revision: 10 },
      { run: 7, id: 102, revision: 11 },
    ]);
  });

  it("names it for a received write only if that had not been applied", async () => {
    const announcement = toJson({ revision: 11, unappliedIds: [1] });
    const queries = await queriesAfter((responses) => responses.send(FrameType.revision, 2, announcement));
    assert.deepEqual(
      queries.map(({ revision }) => revision),
      [11, 10],
    );
  });

  it("queries a write that has failed only because the member stopped", async () => {
    const queries = await queriesAfter((responses) => {
      responses.send(FrameType.end, 1, toJson(toPlainError(errors.stopped())));
      responses.send(FrameType.end, 2, toJson(toPlainError(errors.leaseNotFound())));
    });
    assert.deepEqual(queries, [{ run: 7, id: 101, revision: 10 }]);
  });
});
