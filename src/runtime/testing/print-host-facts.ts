/**
 * Prints one line for hidden-proc.slow.test.ts: the default host or, given a path, whether that file is
 * locked. A failure prints its message.
 */
import { messageOf } from "../../lib/caught.ts";
import { isFileLocked } from "../files/file-lock.ts";
import { defaultHost } from "../net/default-host.ts";

const [path] = process.argv.slice(2);
const result = path === undefined ? defaultHost() : await isFileLocked(path).catch(messageOf);
process.stdout.write(`${result}\n`);
