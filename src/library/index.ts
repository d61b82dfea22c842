/** Public exports of the "etclite" package. */
export * from "../client/api/exports.ts";
export { ConfigError } from "../config/config.ts";
export { Etcd, type EtcdOptions } from "./etcd.ts";
