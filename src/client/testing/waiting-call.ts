/**
 * A child process that calls an unreachable server, prints a line once connecting has failed, and then only
 * waits.
 */
import { Channel } from "../channel.ts";

const channel = new Channel([process.argv[2]!]);
channel.open("/a/call", { onMessage: () => true, onEnd: () => {} });
const poll = setInterval(() => {
  if (channel.connectError === undefined) return;
  clearInterval(poll);
  process.stdout.write("no server\n");
}, 1);
