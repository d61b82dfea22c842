/** A worker thread that tries to lock the directory in `workerData`, and posts the outcome. */
import { parentPort, workerData } from "node:worker_threads";
import { messageOf } from "../../lib/caught.ts";
import { lockDir } from "../files/dir-lock.ts";

const outcome = await lockDir(workerData, { isEmbedded: true }).then(() => "locked", messageOf);
parentPort!.postMessage(outcome);
