/**
 * The entry point of the npm package's `ctl`, which does not load the library. As in
 * package-main.ts, the first imports keep what most commands need in a few files.
 */
import "../client/client.ts";
import "./etcdctl/commands/get.ts";
import "./etcdctl/commands/write.ts";
import "./etcdctl/connect.ts";
import "./etcdctl/context-file.ts";
import "./etcdctl/environment.ts";
import "./etcdctl/print/display.ts";
import "./etcdctl/print/simple.ts";
import { recordInheritedFds } from "../runtime/process/inherited-fds.ts";
import { runMain } from "./run-main.ts";
import { startCtl } from "./start-ctl.ts";

runMain(() => {
  recordInheritedFds();
  return startCtl(process.argv.slice(3), false, () => import("./package-offline.ts"));
});
