import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { type AddressInfo, createServer } from "node:net";
import { describe, it, type TestContext } from "node:test";
import dnsPacket, { type Answer, type Packet } from "dns-packet";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import type { DnsServer } from "./resolver-files.ts";
import { StubResolver } from "./stub-resolver.ts";

const serverFailure = 2;
const nameError = 3;

interface Question {
  readonly name: string;
  readonly type: string;
  readonly isTcp: boolean;
}

/** Returns the messages that are sent in response, as changes to an empty authoritative response. */
type Script = (question: Question) => Packet[] | Promise<Packet[]>;

/** Runs a DNS server on UDP and TCP until the test ends. */
async function startServer(t: TestContext, script: Script): Promise<DnsServer & { questions: Question[] }> {
  const questions: Question[] = [];
  const respond = async (request: Packet, isTcp: boolean): Promise<Packet[]> => {
    const { name, type } = request.questions![0]!;
    questions.push({ name, type, isTcp });

    const empty = { type: "response", id: request.id, questions: request.questions } as const;
    const changes = await script({ name, type, isTcp });
    return changes.map((change) => ({ ...empty, flags: dnsPacket.AUTHORITATIVE_ANSWER, ...change }));
  };

  const udp = createSocket("udp4").on("message", async (bytes, from) => {
    const responses = await respond(dnsPacket.decode(bytes), false);
    for (const response of responses) udp.send(dnsPacket.encode(response), from.port, from.address);
  });
  const tcp = createServer((socket) => {
    socket.on("error", () => {});
    socket.once("data", async (bytes: Buffer) => {
      const [response] = await respond(dnsPacket.streamDecode(bytes), true);
      socket.end(dnsPacket.streamEncode(response!));
    });
  });
  t.after(() => {
    udp.close();
    tcp.close();
  });

  // The kernel chooses a port that is free for one protocol, which another process may use for the other.
  for (;;) {
    await once(tcp.listen(0, "127.0.0.1"), "listening");
    const { port } = tcp.address() as AddressInfo;
    const isBound = await once(udp.bind(port, "127.0.0.1"), "listening").then(
      () => true,
      () => false,
    );
    if (isBound) return { address: "127.0.0.1", port, questions };
    await once(tcp.close(), "close");
  }
}

/** Serves `zone`, whose keys are "NAME TYPE", with a TTL of 10 minutes. */
const serving =
  (zone: Record<string, string>): Script =>
  ({ name, type }) => {
    const data = zone[`${name} ${type}`];
    if (data === undefined) return [{ flags: dnsPacket.AUTHORITATIVE_ANSWER | nameError }];
    return [{ answers: [{ name, type, ttl: 600, data } as Answer] }];
  };

const resolverFor = (servers: DnsServer[], files: Record<string, string> = {}, clock = new FakeClock()) =>
  new StubResolver({ servers, clock, read: async (name) => files[name] ?? "" });

describe("StubResolver", () => {
  it("keeps no address, name or missing name", async (t) => {
    const zone: Record<string, string> = {};
    const server = await startServer(t, serving(zone));
    const resolver = resolverFor([server]);
    await assert.rejects(resolver.addressesOf("stack_etcd1"), {
      code: "ENOTFOUND",
      message: `lookup stack_etcd1 on 127.0.0.1:${server.port}: no such host`,
    });

    for (const number of [1, 2]) {
      zone["stack_etcd1 A"] = `10.0.0.${number}`;
      zone["stack_etcd1 AAAA"] = `fd00::${number}`;
      zone["9.0.0.10.in-addr.arpa PTR"] = `etcd${number}.example`;
      assert.deepEqual(await resolver.addressesOf("stack_etcd1"), [`10.0.0.${number}`, `fd00::${number}`]);
      assert.deepEqual(await resolver.namesOf("10.0.0.9"), [`etcd${number}.example`]);
    }
  });

  it("follows changes to its files", async (t) => {
    const server = await startServer(t, serving({ "n.a A": "10.0.0.1", "n.b A": "10.0.0.2" }));
    const files: Record<string, string> = { "resolv.conf": "search a" };
    const resolver = resolverFor([server], files);
    assert.deepEqual(await resolver.addressesOf("n"), ["10.0.0.1"]);

    files["resolv.conf"] = "search a\ndomain b";
    assert.deepEqual(await resolver.addressesOf("n"), ["10.0.0.2"]);

    files["hosts"] = "10.0.0.3 n m";
    assert.deepEqual(await resolver.addressesOf("n"), ["10.0.0.3"]);
    assert.deepEqual(await resolver.namesOf("10.0.0.3"), ["n", "m"]);

    files["nsswitch.conf"] = "hosts: dns files";
    assert.deepEqual(await resolver.addressesOf("n"), ["10.0.0.2"]);
    assert.deepEqual(await resolver.addressesOf("m"), ["10.0.0.3"]);
  });

  it("resolves localhost without a hosts file or a query", async (t) => {
    const server = await startServer(t, () => []);
    assert.deepEqual(await resolverFor([server]).addressesOf("localhost"), ["127.0.0.1", "::1"]);
    assert.deepEqual(server.questions, []);
  });

  it("continues after a search domain that fails, and reports the error for the name itself", async (t) => {
    const zone = serving({ "n1.example A": "10.0.0.1" });
    const server = await startServer(t, (question) =>
      question.name.endsWith(".office") ? [{ flags: serverFailure }] : zone(question),
    );
    const resolver = resolverFor([server], { "resolv.conf": "search office\noptions ndots:5" });
    assert.deepEqual(await resolver.addressesOf("n1.example"), ["10.0.0.1"]);
    await assert.rejects(resolver.addressesOf("n2.example"), /no such host/);
    await assert.rejects(resolver.addressesOf("n2.office."), /server misbehaving/);
  });

  it("continues with the next server after one that fails, refers elsewhere or is silent", async (t) => {
    const working = await startServer(t, serving({ "n A": "10.0.0.1" }));
    for (const responses of [[{ flags: serverFailure }], [{ flags: 0 }], []]) {
      const broken = await startServer(t, () => responses);
      const resolver = resolverFor([broken, working], { "resolv.conf": "options timeout:1" });
      assert.deepEqual(await resolver.addressesOf("n."), ["10.0.0.1"]);
    }
  });

  it("accepts the first server's verdict that a name does not exist", async (t) => {
    const first = await startServer(t, serving({}));
    const second = await startServer(t, serving({ "n A": "10.0.0.1" }));
    await assert.rejects(resolverFor([first, second]).addressesOf("n."), /no such host/);
    assert.deepEqual(second.questions, []);
  });

  it("repeats a truncated query over TCP", async (t) => {
    const zone = serving({ "n A": "10.0.0.1" });
    const server = await startServer(t, (question) =>
      question.isTcp ? zone(question) : [{ flags: dnsPacket.TRUNCATED_RESPONSE }],
    );
    assert.deepEqual(await resolverFor([server]).addressesOf("n."), ["10.0.0.1"]);
  });

  it("ignores a response to another query", async (t) => {
    const answers = (data: string): Answer[] => [
      { name: "n", type: "CNAME", data: "m" },
      { name: "m", type: "A", data },
    ];
    const server = await startServer(t, () => [
      { questions: [{ name: "other", type: "A" }], answers: answers("10.0.0.8") },
      { type: "query", answers: answers("10.0.0.9") },
      { answers: answers("10.0.0.1") },
    ]);
    assert.deepEqual(await resolverFor([server]).addressesOf("n."), ["10.0.0.1"]);
  });

  it("finds a new name while an earlier query for it is still pending", async (t) => {
    const zone: Record<string, string> = {};
    const received = Promise.withResolvers<void>();
    const released = Promise.withResolvers<void>();
    const server = await startServer(t, async (question) => {
      const responses = serving(zone)(question);
      if (zone["n A"] !== undefined) return responses;

      if (server.questions.length === 2) received.resolve();
      await released.promise;
      return responses;
    });

    const clock = new FakeClock();
    const resolver = resolverFor([server], { "resolv.conf": "options timeout:60" }, clock);
    const first = resolver.addressesOf("n.");
    await received.promise;
    zone["n A"] = "10.0.0.1";
    await clock.advance(500);
    assert.deepEqual(await resolver.addressesOf("n."), ["10.0.0.1"]);

    assert.deepEqual(await first, ["10.0.0.1"]);

    // The held responses must leave before the server closes, or their queries keep the process alive.
    released.resolve();
    await resolver.addressesOf("n.");
  });

  it("gives the result of a slow search to a later lookup, and then does not keep it", async (t) => {
    const zone = { "n A": "10.0.0.1" };
    const [firstReceived, secondReceived] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const testEnded = Promise.withResolvers<void>();
    t.after(() => testEnded.resolve());

    // Each search has two questions. The first search ends once the second has started, and the second does
    // not end.
    const server = await startServer(t, async (question) => {
      const count = server.questions.length;
      if (count === 2) firstReceived.resolve();
      if (count === 4) secondReceived.resolve();

      if (count <= 2) await secondReceived.promise;
      else if (count <= 4) return testEnded.promise.then(() => []);
      return serving(zone)(question);
    });

    const clock = new FakeClock();
    const resolver = resolverFor([server], { "resolv.conf": "options timeout:5 attempts:1" }, clock);
    void resolver.addressesOf("n.");
    await firstReceived.promise;
    await clock.advance(2_000);
    assert.deepEqual(await resolver.addressesOf("n."), ["10.0.0.1"]);

    zone["n A"] = "10.0.0.2";
    assert.deepEqual(await resolver.addressesOf("n."), ["10.0.0.2"]);
  });

  it("shares pending queries, and blocks no file I/O while the server is silent", async (t) => {
    const names = Array.from({ length: 16 }, (_, number) => `name-${number}.`);
    const allReceived = Promise.withResolvers<void>();
    const released = Promise.withResolvers<void>();
    const server = await startServer(t, async (question) => {
      if (server.questions.length === 2 * names.length) allReceived.resolve();
      await released.promise;
      return serving({})(question);
    });

    const resolver = resolverFor([server], { "resolv.conf": "options timeout:60" });
    let endedCount = 0;
    const lookups = [...names, ...names].map((name) => resolver.addressesOf(name).catch(() => endedCount++));
    await allReceived.promise;
    await readFile(import.meta.filename);
    assert.equal(endedCount, 0);

    released.resolve();
    await Promise.all(lookups);
    assert.equal(server.questions.length, 2 * names.length);
  });
});
