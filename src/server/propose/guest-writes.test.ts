import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer, testSettings } from "../../../test/framework/test-server.ts";
import { errors } from "../../codec/errors/table.ts";
import { encode } from "../../codec/messages.ts";
import { noBytes } from "../../lib/bytes.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import { GuestWrites } from "./guest-writes.ts";

/** Run 2 of a member whose database has revision 10. */
function setUp() {
  const header = { prefix: noBytes, revision: 10, raftTerm: 2 };
  const writes = new GuestWrites(2, 10, () => header);
  return {
    header,
    replay: (id: number) => writes.replaying(id, requestKinds.put as ProposedRequest["kind"]),
    outcomeOf: (id: number, revision = 10, run = 1) => writes.outcomeOf({ run, id, revision }),
  };
}

describe("the outcome of a guest's write", () => {
  it("is proved only if the database cannot have it, and its run has ended", () => {
    const { outcomeOf } = setUp();
    assert.deepEqual(
      [outcomeOf(1), outcomeOf(1, 9), outcomeOf(1, 10, 2)],
      ["no effect", "unknown", "unknown"],
    );
  });

  it("depends on the revision if the write has failed", () => {
    const { header, replay, outcomeOf } = setUp();
    replay(1)(errors.leaseNotFound());

    const done = replay(2);
    header.revision++;
    done(errors.noSpace(), {});
    assert.deepEqual([outcomeOf(1), outcomeOf(2)], ["no effect", "unknown"]);
  });

  it("is unknown once later responses have displaced its own", () => {
    const { header, replay, outcomeOf } = setUp();
    for (let id = 1; id <= 20_000; id++) {
      const done = replay(id);
      header.revision++;
      done(undefined, {});
    }
    assert.deepEqual([outcomeOf(1), outcomeOf(20_001)], ["unknown", "no effect"]);
    assert.ok(outcomeOf(15_000) instanceof Uint8Array);
  });
});

describe("an open write of a guest", () => {
  it("counts as unapplied only until its entry is applied", async () => {
    const { server, run } = await startTestServer({ settings: { ...testSettings, mayHaveGuests: true } });
    const { unapplied } = server.guestWrites!;
    unapplied.add(1).add(2);

    const kind = requestKinds.put;
    const bytes = encode("PutRequest", { key: Uint8Array.of(1) });
    const origin = { path: "", peer: { address: "" }, metadata: new Map(), guestWriteId: 1 };
    server.propose({ kind, request: kind.decode(bytes), bytes, origin });
    await run();
    assert.deepEqual([...unapplied], [2]);
  });
});
