import assert from "node:assert/strict";
import { it } from "node:test";
import { configFromObject } from "../config/from-object.ts";
import { banner } from "./banner.ts";

it("lists URLs that can be opened on this host", () => {
  const urls = ["http://0.0.0.0:0", "https://[::1]:23790"];
  const memory = { storageBackend: "memory", advertiseClientUrls: "http://a:1" } as const;
  const config = configFromObject({ ...memory, listenClientUrls: urls });
  assert.equal(
    banner(config, [4001, 23790]),
    `
  Clients   http://localhost:4001 (and https://[::1]:23790)
  Console   http://localhost:4001/console
  Data      in memory
  Stop      Ctrl+C

`,
  );
  const apart = {
    ...memory,
    listenClientUrls: "http://127.0.0.1:1",
    listenClientHttpUrls: "http://127.0.0.1:2",
  };
  assert.match(banner(configFromObject(apart), [1]), /Console {3}http:\/\/127\.0\.0\.1:2\/console\n/);
  assert.doesNotMatch(banner(configFromObject({ ...apart, enableConsole: false }), [1]), /Console/);
  const socket = { ...memory, listenClientUrls: "unix://a.sock" };
  assert.match(banner(configFromObject(socket), []), /^\n {2}Clients {3}unix:\/\/a\.sock\n {2}Data/);
});

it("names a shared log without its password", () => {
  const config = configFromObject({ storageBackend: "memory", sharedLog: "postgres://me:secret@db/etclite" });
  assert.match(banner(config, [1]), /Data {6}in postgres:\/\/\.\.\.@db\/etclite\n {2}Cache {5}in memory\n/);
});
