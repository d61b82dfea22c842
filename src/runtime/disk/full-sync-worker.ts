/** A thread of drive-cache.ts. It receives a file descriptor, and responds with the result of `FullSync`. */
import { connectToParent } from "../start-worker.ts";
import { loadFullSync } from "./full-sync.ts";

const fullSync = loadFullSync();
if (fullSync === undefined) throw new Error("cannot load fcntl from the C library");

const send = connectToParent<number, number>((fd) => send(fullSync(fd)));
