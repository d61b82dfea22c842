import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { it } from "node:test";
import { startCommandOf } from "./start-command.ts";

it("passes members' names and URLs through the shell unchanged", {
  skip: process.platform === "win32" && "needs sh",
}, () => {
  const added = { name: "new", peerURLs: ["http://[fd00::2]:2380"] };
  for (const name of ["plain", "rack 1", "$(echo a)", "`echo a`", "a;echo b", "it's", "a\nb", "*", "\\"]) {
    const command = startCommandOf(added, [{ name, peerURLs: ["http://a:2380"] }, added]);
    const printed = execFileSync("sh", ["-c", `etclite() { printf '%s|' "$@"; }; ${command}`]);
    assert.deepEqual(printed.toString().split("|"), [
      "--name=new",
      "--initial-advertise-peer-urls=http://[fd00::2]:2380",
      `--initial-cluster=${name}=http://a:2380,new=http://[fd00::2]:2380`,
      "--initial-cluster-state=existing",
      "",
    ]);
  }
});
