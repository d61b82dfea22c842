import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { createServer } from "node:tls";
import {
  crossCertificatesMax,
  formatSecretFile,
  generateSecret,
  issueFromSecret,
  parseSecretFile,
  type SecretFile,
  tokenKeysOf,
} from "./cluster-secret.ts";
import { connectVerified, verified } from "./connect-verified.ts";
import { certificatesIn } from "./read-pem.ts";
import {
  currentIdOf,
  finishRotation,
  secretFileAfterJoin,
  startEviction,
  startRotation,
} from "./secret-rotation.ts";
import type { IssuedPems } from "./tls-settings.ts";
import { chainVerificationError, parseCertificate } from "./verify-chain.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-rotation-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const initial = () => parseSecretFile(generateSecret(), "secret");

function issueWith(file: SecretFile, side: "client" | "peer", retiredId = "") {
  const path = join(mkdtempSync(join(dir, "host-")), "secret");
  writeFileSync(path, formatSecretFile(file), { mode: 0o600 });
  const request = { name: { O: "etclite" }, usages: ["serverAuth"], hosts: ["127.0.0.1"] } as const;
  return issueFromSecret(path, side, request, (id) => id === retiredId);
}

/** Whether a client with `ca` accepts the server. The handshake and verify-chain.ts must agree. */
async function accepts({ ca }: IssuedPems, presented: IssuedPems): Promise<boolean> {
  const server = createServer(presented, (socket) => socket.on("error", () => {})).listen(0, "127.0.0.1");
  await once(server, "listening");
  const socket = connectVerified({ host: "127.0.0.1", port: (server.address() as AddressInfo).port, ca });
  const isConnected = await once(socket, verified).then(
    () => true,
    () => false,
  );
  socket.destroy();
  server.close();

  const trustAnchors = certificatesIn(ca.join("")).map(parseCertificate);
  const options = { trustAnchors, usage: "serverAuth", nowMs: Date.now() } as const;
  assert.equal(chainVerificationError(certificatesIn(presented.cert), options) === undefined, isConnected);
  return isConnected;
}

describe("a routine rotation", () => {
  it("lets changed and unchanged hosts accept each other until the old secret is retired", async () => {
    const old = initial();
    const next = await startRotation(old);
    const [unchanged, changed] = [await issueWith(old, "peer"), await issueWith(next, "peer")];
    assert.deepEqual([await accepts(unchanged, changed), await accepts(changed, unchanged)], [true, true]);
    assert.deepEqual(tokenKeysOf(next.secrets)[0], tokenKeysOf(old.secrets)[0]);

    const retired = await issueWith(next, "peer", currentIdOf(old));
    const finished = await issueWith(await finishRotation(next), "peer");
    for (const host of [retired, finished])
      assert.deepEqual([await accepts(host, unchanged), await accepts(host, changed)], [false, true]);
  });

  it("keeps a client's first CA file valid for a limited number of rotations", async () => {
    let file = initial();
    const client = await issueWith(file, "client");
    for (let count = 0; count < crossCertificatesMax; count++) file = await startRotation(file);

    assert.equal(await accepts(client, await issueWith(await finishRotation(file), "client")), true);
    assert.equal(await accepts(client, await issueWith(await startRotation(file), "client")), false);
  });
});

describe("an eviction", () => {
  it("shares no trust with the secrets of an unfinished rotation", async () => {
    const rotating = await startRotation(initial());
    const thief = await issueWith(rotating, "client");
    const host = await issueWith(startEviction(rotating, ["c"]), "client");
    assert.deepEqual([await accepts(host, thief), await accepts(thief, host)], [false, false]);
  });
});

describe("join", () => {
  const afterJoin = (existing: SecretFile, offered: SecretFile) =>
    parseSecretFile(secretFileAfterJoin(formatSecretFile(existing), formatSecretFile(offered)), "result");

  it("applies a later token, and never an earlier one", async () => {
    const first = initial();
    const second = await startRotation(first);
    const third = await startRotation(second);
    assert.equal(currentIdOf(afterJoin(first, third)), currentIdOf(third));
    assert.throws(() => afterJoin(second, first), /superseded.*utl join-token/);
    assert.throws(() => afterJoin(third, initial()), /unrelated/);

    const finished = await finishRotation(second);
    assert.equal(afterJoin(finished, second).secrets.length, 1);
    assert.equal(afterJoin(second, finished).secrets.length, 1);
  });

  it("prefers an eviction to a rotation that its host has missed, and retires that secret too", async () => {
    const first = initial();
    const rotating = await startRotation(await startRotation(first));
    const evicting = startEviction(first, ["c"]);

    const joined = afterJoin(rotating, evicting);
    assert.deepEqual(joined.secrets.length, 1);
    assert.ok(joined.retiredIds.includes(currentIdOf(rotating)));
    assert.throws(() => afterJoin(evicting, rotating), /superseded/);
  });

  it("does not retire the other secret of two simultaneous rotations, which a majority may use", async () => {
    const first = initial();
    const both = [await startRotation(first), await startRotation(first)];
    const [loser, winner] = both.sort((a, b) => (currentIdOf(a) < currentIdOf(b) ? -1 : 1));
    assert.deepEqual(afterJoin(loser!, winner!).retiredIds, []);
  });

  it("accepts exactly one of two simultaneous evictions", () => {
    const first = initial();
    const [loser, winner] = [startEviction(first, ["c"]), startEviction(first, ["c"])].sort((a, b) =>
      currentIdOf(a) < currentIdOf(b) ? -1 : 1,
    );
    assert.equal(currentIdOf(afterJoin(loser!, winner!)), currentIdOf(winner!));
    assert.throws(() => afterJoin(winner!, loser!), /superseded/);
  });
});
