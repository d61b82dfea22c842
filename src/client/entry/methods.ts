/** Exports of "etclite/methods": descriptors of all etcd RPCs, for `client.raw`. */
export * as admin from "../methods/admin.ts";
export * as auth from "../methods/auth.ts";
export * as cluster from "../methods/cluster.ts";
export * as explore from "../methods/explore.ts";
export * as kv from "../methods/kv.ts";
export * as lease from "../methods/lease.ts";
export * as maintenance from "../methods/maintenance.ts";
export * as watch from "../methods/watch.ts";
