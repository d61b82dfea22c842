/**
 * etcdserverpb.Request: a v2 API request. etcd 3.5 and older write these to the Raft log unwrapped, alongside
 * InternalRaftRequests. Later versions removed the message.
 */
import type { Reader } from "./protowire-read.ts";

/** The fields that a server without a v2 store still needs. */
export interface V2Request {
  /** `PUT`, `POST`, `DELETE`, `QGET` or `SYNC`. */
  readonly method: string;
  readonly path: string;
  readonly value: string;
}

/** @throws DecodeError if the input is malformed. */
export function readV2Request(reader: Reader): V2Request {
  let [method, path, value] = ["", "", ""];
  while (reader.more()) {
    const tag = reader.tag();
    if (tag === 0x12) method = reader.string();
    else if (tag === 0x1a) path = reader.string();
    else if (tag === 0x22) value = reader.string();
    else reader.skip(tag);
  }
  return { method, path, value };
}
