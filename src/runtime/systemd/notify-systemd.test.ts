import assert from "node:assert/strict";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { openLibc } from "../libc.ts";
import { notifySystemd } from "./notify-systemd.ts";

const linux = process.platform === "linux";
const afUnix = 1;
const sockDgram = 2;
const msgDontwait = 0x40;

/** Sends `state` to the socket `name` and returns what arrives. On Node, uses a fake `systemd-notify`. */
async function received(dir: string, name: string, state: string): Promise<string> {
  const libc = await openLibc({
    socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
    bind: { parameters: ["i32", "buffer", "u32"], result: "i32" },
    recv: { parameters: ["i32", "buffer", "u64", "i32"], result: "i64" },
    close: { parameters: ["i32"], result: "i32" },
  });
  process.env["NOTIFY_SOCKET"] = name;
  if (!libc) {
    const executable = join(dir, "systemd-notify");
    writeFileSync(executable, `#!/bin/sh\nprintf '%s' "$1" > "${dir}/message"\n`);
    chmodSync(executable, 0o755);
    process.env["PATH"] = `${dir}:${process.env["PATH"]}`;
    assert.equal(await notifySystemd(state), true);
    return readFileSync(join(dir, "message"), "utf8");
  }
  const text = new TextEncoder().encode(name.startsWith("@") ? `\0${name.slice(1)}` : `${name}\0`);
  const address = new Uint8Array([afUnix, 0, ...text]);
  const socket = libc.socket(afUnix, sockDgram, 0);
  try {
    assert.equal(libc.bind(socket, address, address.length), 0);
    assert.equal(await notifySystemd(state), true);
    const into = new Uint8Array(256);
    const length = libc.recv(socket, into, into.length, msgDontwait);
    return new TextDecoder().decode(into.subarray(0, length));
  } finally {
    libc.close(socket);
  }
}

describe("notifySystemd", () => {
  const { NOTIFY_SOCKET: socketBefore, PATH: pathBefore } = process.env;
  let dir = "";
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "notify-"));
  });
  after(() => {
    rmSync(dir, { recursive: true, force: true });
    process.env["PATH"] = pathBefore;
    if (socketBefore === undefined) delete process.env["NOTIFY_SOCKET"];
    else process.env["NOTIFY_SOCKET"] = socketBefore;
  });

  it("sends nothing without NOTIFY_SOCKET", async () => {
    delete process.env["NOTIFY_SOCKET"];
    assert.equal(await notifySystemd("READY=1"), false);
  });

  if (linux) {
    it("sends to a socket in the file system", async () => {
      assert.equal(await received(dir, join(dir, "socket"), "READY=1\n"), "READY=1\n");
    });

    it("sends to an abstract socket", async () => {
      assert.equal(await received(dir, `@etclite-${process.pid}`, "STOPPING=1\n"), "STOPPING=1\n");
    });

    it("rejects an invalid address", async () => {
      process.env["NOTIFY_SOCKET"] = "socket";
      await assert.rejects(notifySystemd("READY=1"), /NOTIFY_SOCKET is socket/);
      process.env["NOTIFY_SOCKET"] = `/${"a".repeat(200)}`;
      if ("bun" in process.versions) await assert.rejects(notifySystemd("READY=1"), /longer than 107 bytes/);
    });
  }
});
