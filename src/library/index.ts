/** Public exports of the "etclite" package. */
export * from "../client/api/exports.ts";
export { ConfigError } from "../config/config.ts";
export { EtcdCluster } from "../embed/local/cluster.ts";
export type { ClusterUser, EtcdClusterOptions, Grant, MemberStatus } from "../embed/local/options.ts";
export { Etcd, type EtcdOptions } from "./etcd.ts";
