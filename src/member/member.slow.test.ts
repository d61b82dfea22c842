import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { configFromObject } from "../config/from-object.ts";
import { openData } from "../datadir/open-data.ts";
import { createLogger } from "../lib/logger.ts";
import { eventually } from "../lib/testing/eventually.ts";
import { silentLogger } from "../lib/testing/silent-logger.ts";
import { startUnsupervised } from "./testing/start-unsupervised.ts";

describe("a server that cannot be started", () => {
  it("leaves nothing open", { timeout: 60_000 }, async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "etclite-start-"));
    const other = createServer();
    await new Promise<void>((resolve) => other.listen(0, "127.0.0.1", resolve));
    const url = `http://127.0.0.1:${(other.address() as AddressInfo).port}`;
    const config = configFromObject({ dataDir, listenClientUrls: url, advertiseClientUrls: url });
    try {
      const starting = startUnsupervised({ config, logger: silentLogger, peers: false });
      await assert.rejects(starting, { code: "EADDRINUSE" });
      // Rejects if the data directory is still locked.
      await (await openData(config, silentLogger)).close();
    } finally {
      other.close();
      rmSync(dataDir, { recursive: true, force: true });
    }
  });
});

describe("a server configured with port 0", () => {
  it("logs and advertises the bound ports", { timeout: 60_000 }, async () => {
    const url = "http://127.0.0.1:0";
    const urls = { listenClientUrls: url, advertiseClientUrls: url, listenPeerUrls: url };
    const config = configFromObject({ storageBackend: "memory", ...urls });
    const lines: Record<string, unknown>[] = [];
    const logger = createLogger({
      sink: { write: (line) => void lines.push(JSON.parse(line)) },
      wallMs: () => 0,
    });
    const running = await startUnsupervised({ config, logger, peers: true });
    try {
      await running.started;
      const addressIn = (message: RegExp) =>
        String(lines.find(({ msg }) => message.test(String(msg)))?.["address"]);
      const [port] = running.clientPorts;
      assert.equal(addressIn(/^serving client traffic insecurely/), `127.0.0.1:${port}`);
      assert.match(addressIn(/^serving peer traffic/), /^127\.0\.0\.1:[1-9]\d*$/);
      const members = running.server.cluster.members();
      assert.deepEqual(
        [...members].flatMap(({ clientUrls }) => clientUrls),
        [`http://127.0.0.1:${port}`],
      );
    } finally {
      await running.stop();
    }
  });
});

describe("a server that was removed from its cluster", () => {
  it("closes its client ports immediately and lets in-flight calls continue", {
    timeout: 60_000,
  }, async () => {
    const url = "http://127.0.0.1:0";
    const config = configFromObject({
      storageBackend: "memory",
      listenClientUrls: url,
      advertiseClientUrls: url,
    });
    let hasEnded = false;
    const running = await startUnsupervised({ config, logger: silentLogger, peers: false });
    void running.removed.then(() => {
      hasEnded = true;
    });
    const address = `http://127.0.0.1:${running.clientPorts[0]}`;
    try {
      await running.started;
      const watch = await fetch(`${address}/v3/watch`, {
        method: "POST",
        body: '{"create_request":{"key":"YQ=="}}',
      });
      const responses = watch.body!.getReader();
      assert.match(new TextDecoder().decode((await responses.read()).value), /"created":true/);
      running.server.log.wasRemoved();
      await eventually("the client port is closed", () =>
        fetch(`${address}/health`).then(
          () => false,
          () => true,
        ),
      );
      assert.equal(hasEnded, false);
      await eventually("the removal is reported", () => hasEnded);
      // The watch stays open until this point.
      await running.stop();
      await responses.read().catch(() => {});
    } finally {
      await running.stop();
    }
  });
});
