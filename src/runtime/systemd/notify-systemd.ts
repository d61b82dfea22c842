/**
 * Reports the service state to systemd (sd_notify(3)), as required by `Type=notify` units such as those in
 * etcd's packages. No runtime can send a datagram to a Unix socket, so this uses the C library. Node has no
 * FFI and runs `systemd-notify` instead, which requires `NotifyAccess=all` in the unit.
 */

import { childProcess } from "../lazy-builtins.ts";
import { openLibc } from "../libc.ts";

const afUnix = 1;
const sockDgram = 2;
/** Close on exec, so that a child does not inherit the socket (Linux). */
const sockCloexec = 0o2000000;
/** No SIGPIPE (Linux). */
const msgNosignal = 0x4000;
/** Fail instead of blocking the event loop while the queue of a busy systemd is full (Linux). */
const msgDontwait = 0x40;
/** sizeof(sockaddr_un.sun_path) on Linux. */
const pathBytesMax = 108;

const openSockets = () =>
  openLibc({
    socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
    sendto: { parameters: ["i32", "buffer", "u64", "i32", "buffer", "u32"], result: "i64" },
    close: { parameters: ["i32"], result: "i32" },
  });
/** Opened once, because the runtimes never free a binding. */
let sockets: ReturnType<typeof openSockets> | undefined;

/** Returns the address at which systemd expects notifications, if it does. */
export function notifySocketOf(env: NodeJS.ProcessEnv): string | undefined {
  if (process.platform !== "linux") return undefined;
  return env["NOTIFY_SOCKET"] || undefined;
}

/**
 * Sends `state`, such as `READY=1`. Resolves to false if the process is not running under systemd's notify
 * protocol. Rejects if sending fails.
 */
export async function notifySystemd(state: string): Promise<boolean> {
  const path = notifySocketOf(process.env);
  if (path === undefined) return false;
  if (!/^[/@]./.test(path))
    throw new Error(`NOTIFY_SOCKET is ${path}: expected a path or an abstract name (@…)`);

  sockets ??= openSockets();
  const libc = await sockets;
  if (!libc) return runSystemdNotify(state);

  const address = unixAddress(path);
  const message = new TextEncoder().encode(state);
  const socket = libc.socket(afUnix, sockDgram | sockCloexec, 0);
  if (socket < 0) throw new Error("cannot create a socket to notify systemd");

  const flags = msgNosignal | msgDontwait;
  const sent = libc.sendto(socket, message, message.length, flags, address, address.length);
  libc.close(socket);
  if (sent !== message.length) throw new Error(`systemd is not receiving at ${path}`);
  return true;
}

/**
 * Encodes a sockaddr_un. An abstract name starts with a zero byte instead of `@`; a path ends with a zero
 * byte.
 */
function unixAddress(path: string): Uint8Array {
  const name = new TextEncoder().encode(path);
  if (name.length >= pathBytesMax) throw new Error(`NOTIFY_SOCKET is longer than ${pathBytesMax - 1} bytes`);
  const isAbstract = path.startsWith("@");
  const address = new Uint8Array(2 + name.length + (isAbstract ? 0 : 1));
  new Uint16Array(address.buffer, 0, 1)[0] = afUnix;
  address.set(name, 2);
  if (isAbstract) address[2] = 0;
  return address;
}

function runSystemdNotify(state: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const child = childProcess().spawn("systemd-notify", [state], { stdio: "ignore" });
    child.once("error", (error) => reject(new Error(`systemd-notify: ${error.message}`)));
    child.once("exit", (status) =>
      status === 0 ? resolve(true) : reject(new Error(`systemd-notify exited with status ${status}`)),
    );
  });
}
