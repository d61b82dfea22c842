/** A thread of drive-cache.ts. It receives a file descriptor, and responds with the result of `FullSync`. */
import { parentPort } from "node:worker_threads";
import { loadFullSync } from "./full-sync.ts";

const fullSync = loadFullSync();
if (fullSync === undefined) throw new Error("cannot load fcntl from the C library");

parentPort!.on("message", (fd: number) => parentPort!.postMessage(fullSync(fd)));
