import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it, type TestContext } from "node:test";
import { systemctl } from "../../../src/cmd/init/start-member.ts";
import { scratchDir } from "../../framework/scratch.ts";

/** Restarts the service as `userId`, with `script` as the only command on the PATH. */
function restart(context: TestContext, userId: number, script?: string): void {
  const dir = scratchDir("systemctl");
  if (script !== undefined) writeFileSync(join(dir, "systemctl"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });

  const path = process.env["PATH"];
  const mock = context.mock.method(process as Required<typeof process>, "geteuid", () => userId);
  process.env["PATH"] = dir;
  try {
    systemctl("restart", "etclite");
  } finally {
    process.env["PATH"] = path;
    mock.mock.restore();
  }
}

describe("a failure of systemctl", { skip: process.platform === "win32" && "needs a shell" }, () => {
  const denial = "echo Access denied >&2; exit 1";

  it("tells an ordinary user to become root", (context) => {
    const message = "`systemctl restart etclite` failed (Access denied): run it again as root";
    assert.throws(() => restart(context, 1000, denial), { message });
  });

  it("gives root only the cause", (context) => {
    const message = "`systemctl restart etclite` failed (Access denied)";
    assert.throws(() => restart(context, 0, denial), { message });
  });

  it("gives only the cause if the command is missing", (context) => {
    assert.throws(() => restart(context, 1000), { message: /^`systemctl restart etclite` failed \(.*\)$/ });
  });
});
