import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors, goStatusText } from "../codec/errors/table.ts";
import { decode, encode } from "../codec/messages.ts";
import { withTokenServer } from "./testing/token-server.ts";
import { WatchMultiplexer } from "./watch-multiplexer.ts";

const rejected = { watch_id: -1n, created: true, canceled: true };

describe("WatchMultiplexer", () => {
  it("reauthenticates when a new watch is rejected, and resumes the existing watches", () => {
    /** The key and start revision of each watch created. */
    const created: string[] = [];
    return withTokenServer(
      "/etcdserverpb.Watch/Watch",
      (call, message, tokens) => {
        const create = decode("WatchRequest", message).create_request;
        if (create === undefined) return;
        if (!tokens.isLatest(call)) {
          const cancel_reason = goStatusText(errors.invalidAuthToken());
          call.write(encode("WatchResponse", { ...rejected, cancel_reason }));
          return;
        }
        created.push(`${Buffer.from(create.key)} ${create.start_revision}`);
        const [header, watch_id] = [{ revision: 4n }, BigInt(created.length)];
        const kv = { key: create.key, mod_revision: 5n };
        call.write(encode("WatchResponse", { header, watch_id, created: true }));
        call.write(encode("WatchResponse", { header: { revision: 5n }, watch_id, events: [{ kv }] }));
      },
      async (client, tokens) => {
        const watcher = new WatchMultiplexer(client);
        const first = watcher.watch({ key: Buffer.from("a") });
        assert.equal((await first.next())?.events.length, 1);
        tokens.invalidate();
        const second = watcher.watch({ key: Buffer.from("b"), startRevision: 2n });
        assert.deepEqual(await second.next().then((event) => [event?.error, event?.events.length]), [
          undefined,
          1,
        ]);
        assert.deepEqual(created, ["a 0", "a 6", "b 2"]);
        watcher.close();
      },
    );
  });

  it("ends a watch when permission is denied", () =>
    withTokenServer(
      "/etcdserverpb.Watch/Watch",
      (call) => {
        const cancel_reason = goStatusText(errors.permissionDenied());
        call.write(encode("WatchResponse", { ...rejected, cancel_reason }));
      },
      async (client) => {
        const watcher = new WatchMultiplexer(client);
        const event = await watcher.watch({ key: Buffer.from("a") }).next();
        assert.match(event?.error ?? "", /permission denied/);
        watcher.close();
      },
    ));
});
