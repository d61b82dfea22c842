/**
 * Built-in modules that most starts of the server do not need. A static import of each costs 0.5 to 3 ms of
 * CPU time.
 */
export const childProcess = () => process.getBuiltinModule("node:child_process");
export const dgram = () => process.getBuiltinModule("node:dgram");
export const dns = () => process.getBuiltinModule("node:dns/promises");
export const tls = () => process.getBuiltinModule("node:tls");
export const zlib = () => process.getBuiltinModule("node:zlib");
