/** `-w protobuf`: responses in their wire encoding. */

import type { PlainMessages, RangeResponse, ResponseHeader } from "../../../codec/gen/plain.ts";
import { encode } from "../../../codec/messages.ts";
import type { PlainInit, PlainName } from "../../../codec/services.ts";
import { authResponses } from "./auth-responses.ts";
import type { Output, Printer } from "./results.ts";

const plain =
  <Name extends PlainName>(type: Name) =>
  (value: PlainMessages[Name]): Output => [encode(type, value as PlainInit<PlainMessages[Name]>)];

const wrapped =
  <Name extends PlainName>(type: Name) =>
  ({ response }: { readonly response: PlainMessages[Name] }): Output => [
    encode(type, response as PlainInit<PlainMessages[Name]>),
  ];

/** etcdctl prints only the header of these lease responses, and scripts rely on that. */
const header = (of: ResponseHeader | undefined): Output => [encode("ResponseHeader", of ?? {})];

/** A message is the concatenation of its fields, so a range needs no buffer of its whole size. */
function* rangeChunks({ header, kvs, ...rest }: RangeResponse): Generator<Uint8Array> {
  yield encode("RangeResponse", { header });
  for (const kv of kvs) yield encode("RangeResponse", { kvs: [kv] });
  yield encode("RangeResponse", rest);
}

export const protobufPrinter: Printer = {
  del: plain("DeleteRangeResponse"),
  get: rangeChunks,
  put: plain("PutResponse"),
  txn: plain("TxnResponse"),
  watch: (r) => [
    encode("WatchResponse", {
      header: r.header,
      events: r.events,
      compact_revision: r.compactRevision,
      canceled: r.isCanceled,
      created: r.isCreated,
    }),
  ],
  grant: (r) => header(r.header),
  revoke: wrapped("LeaseRevokeResponse"),
  keepAlive: (r) => header(r.header),
  timeToLive: ({ response }) => header(response.header),
  leases: (r) => header(r.header),
  memberAdd: plain("MemberAddResponse"),
  memberRemove: wrapped("MemberRemoveResponse"),
  memberUpdate: wrapped("MemberUpdateResponse"),
  memberPromote: wrapped("MemberPromoteResponse"),
  memberList: plain("MemberListResponse"),
  moveLeader: wrapped("MoveLeaderResponse"),
  downgradeValidate: plain("DowngradeResponse"),
  downgradeEnable: plain("DowngradeResponse"),
  downgradeCancel: plain("DowngradeResponse"),
  alarm: plain("AlarmResponse"),
  ...authResponses({ plain, wrapped }),
};
