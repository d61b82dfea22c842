/** Runs `verify` against a fake server: it must accept correct data and reject each kind of violation. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Random } from "../../framework/random.ts";
import type { Event } from "../../framework/test-client.ts";
import type { Api, Change } from "./api.ts";
import { LeaseTracker } from "./lease-tracker.ts";
import { Model, WrongDataError } from "./model.ts";
import { type Findings, verify } from "./verify.ts";
import { Journal, type Operation } from "./workload.ts";

const put = (key: string, value: string, lease = 0n): Change => ({ key, value, lease });
const del = (key: string): Change => ({ key, value: undefined, lease: 0n });

/** Creates a fake server whose history starts at revision 2. */
function serverOf(history: readonly (readonly Change[])[], changed: Partial<Api> = {}): Api {
  const model = new Model();
  for (const changes of history) model.append(changes);
  const server: Partial<Api> = {
    revision: async () => model.revision,
    hash: async (revision) => ({
      hash: JSON.stringify(model.rowsAt(revision), plain).length,
      compactRevision: 0,
    }),
    all: async (revision) => model.rowsAt(revision),
    leases: async () => [],
    watch(from: number, onEvents: (events: Event[]) => void) {
      const events = history.flatMap((changes, i) =>
        changes.map((change) => ({ ...change, revision: i + 2 })),
      );
      queueMicrotask(() => onEvents(events.filter((event) => event.revision >= from)));
      return { ended: Promise.resolve(), cancel: () => undefined } as unknown as ReturnType<Api["watch"]>;
    },
    ...changed,
  };
  return server as Api;
}

const plain = (_: string, value: unknown) => (typeof value === "bigint" ? String(value) : value);

/** Creates a journal with an acknowledged put, an acknowledged transaction and an indeterminate one. */
function journalOf(): Journal {
  const journal = new Journal();
  const acknowledged: Operation[] = [
    { changes: [put("a", "1")], revision: 2 },
    { changes: [put("b", "2"), put("c", "3")], revision: 3 },
  ];
  journal.acknowledged.push(...acknowledged);
  journal.open.add({ changes: [put("d", "4"), del("a")], revision: undefined });
  journal.watched.push({ ...put("a", "1"), revision: 2 });
  journal.read.push({ key: "c", value: "3", modRevision: 3 });
  return journal;
}

const [first, second, open] = [[put("a", "1")], [put("b", "2"), put("c", "3")], [put("d", "4"), del("a")]];

function check(
  api: Api,
  options: { journal?: Journal; model?: Model; before?: Findings; leases?: LeaseTracker } = {},
) {
  const context = {
    api,
    model: options.model ?? new Model(),
    leases: options.leases ?? new LeaseTracker(),
    random: new Random(1),
    before: options.before,
  };
  return verify(context, options.journal ?? journalOf());
}

describe("verification after a kill", () => {
  it("accepts a correct history whether or not the indeterminate operation was applied", async () => {
    assert.equal((await check(serverOf([first, second]))).openDone, 0);
    assert.equal((await check(serverOf([first, second, open]))).openDone, 1);
    assert.equal((await check(serverOf([first, second]))).acknowledged, 2);
  });
  const wrong: [string, readonly (readonly Change[])[]][] = [
    ["a lost acknowledged operation", [first]],
    ["a partially applied operation", [first, [put("b", "2")]]],
    ["an operation at the wrong revision", [second, first]],
    ["a wrong value", [first, [put("b", "2"), put("c", "other")]]],
    ["a partially applied indeterminate operation", [first, second, [put("d", "4")]]],
    ["an indeterminate operation applied twice", [first, second, open, open]],
    ["a change that no client made", [first, second, [put("x", "1")]]],
  ];
  for (const [what, history] of wrong) {
    it(`rejects ${what}`, () => assert.rejects(check(serverOf(history)), WrongDataError));
  }
  it("rejects a state that does not match the history", async () => {
    const all = async () => [];
    await assert.rejects(check(serverOf([first, second], { all })), WrongDataError);
  });
  it("rejects watch events and reads that are missing from the history", async () => {
    const watched = journalOf();
    watched.watched.push({ ...put("d", "4"), revision: 4 });
    await assert.rejects(check(serverOf([first, second]), { journal: watched }), WrongDataError);
    const read = journalOf();
    read.read.push({ key: "d", value: "4", modRevision: 4 });
    await assert.rejects(check(serverOf([first, second]), { journal: read }), WrongDataError);
  });
  it("rejects a previously verified revision that has changed", async () => {
    const model = new Model();
    const before = await check(serverOf([first, second]), { model });
    await check(serverOf([first, second]), { model, before, journal: new Journal() });
    const other = serverOf([[put("a", "other")], second]);
    await assert.rejects(check(other, { model, before, journal: new Journal() }), WrongDataError);
    await assert.rejects(check(serverOf([first]), { model, before, journal: new Journal() }), WrongDataError);
  });
  it("rejects a changed hash for the same revision", async () => {
    const model = new Model();
    const before = await check(serverOf([first, second]), { model });
    const hash = async () => ({ hash: 1, compactRevision: 0 });
    const other = serverOf([first, second], { hash });
    await assert.rejects(
      check(other, { model, before, journal: new Journal() }),
      /hash of revision 3 has changed/,
    );
  });
  it("rejects a lost or unrequested compaction", async () => {
    const journal = journalOf();
    journal.compactionRequested = 2;
    journal.compactedTo = 2;
    await assert.rejects(check(serverOf([first, second]), { journal }), WrongDataError);
    const hash = async () => ({ hash: 1, compactRevision: 3 });
    await assert.rejects(check(serverOf([first, second], { hash })), WrongDataError);
  });
});

describe("leases after a kill", () => {
  const journal = () => {
    const made = new Journal();
    made.acknowledged.push({ changes: [put("a", "1", 7n)], revision: 2 });
    return made;
  };
  const tracker = (sentAt: number) => {
    const leases = new LeaseTracker();
    leases.granting(7n, 1000);
    leases.acknowledged(7n, sentAt);
    return leases;
  };
  const history = [[put("a", "1", 7n)]];
  const alive = {
    leases: async () => [7n],
    timeToLive: async () => ({ ttl: 998, grantedTtl: 1000, keys: ["a"] }),
  };

  it("accepts a live lease and one that expired on time", async () => {
    await check(serverOf(history, alive), { journal: journal(), leases: tracker(performance.now()) });
    const ended = serverOf([...history, [del("a")]]);
    const found = await check(ended, { journal: journal(), leases: tracker(performance.now() - 1_001_000) });
    assert.equal(found.leaseEnds, 1);
  });
  it("rejects a lease that expired early, whether or not its keys were deleted", async () => {
    const now = () => tracker(performance.now());
    await assert.rejects(
      check(serverOf([...history, [del("a")]]), { journal: journal(), leases: now() }),
      WrongDataError,
    );
    await assert.rejects(check(serverOf(history), { journal: journal(), leases: now() }), WrongDataError);
  });
  it("rejects an unrequested lease and one with the wrong keys", async () => {
    const unknown = new LeaseTracker();
    await assert.rejects(
      check(serverOf(history, alive), { journal: journal(), leases: unknown }),
      WrongDataError,
    );
    const timeToLive = async () => ({ ttl: 998, grantedTtl: 1000, keys: [] });
    const other = serverOf(history, { ...alive, timeToLive });
    await assert.rejects(
      check(other, { journal: journal(), leases: tracker(performance.now()) }),
      WrongDataError,
    );
  });
});
