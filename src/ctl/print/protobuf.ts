/** `-w protobuf`: responses in their wire encoding. */
import type { PlainInit, PlainTable } from "../../codec/message-table.ts";
import { encode } from "../../codec/messages.ts";
import * as tables from "../../gen/tables/etcdserverpb/rpc.ts";
import { authResponses } from "./auth-responses.ts";
import type { Output, Printer } from "./results.ts";

const plain =
  <T>(type: PlainTable<T>) =>
  (value: T): Output => [encode(type, value as PlainInit<T>)];

const wrapped =
  <T>(type: PlainTable<T>) =>
  ({ response }: { readonly response: T }): Output => [encode(type, response as PlainInit<T>)];

/** etcdctl prints only the header of these lease responses, and scripts rely on that. */
const header = (of: tables.ResponseHeader | undefined): Output => [
  encode(tables.ResponseHeaderSchema, of ?? {}),
];

export const protobufPrinter: Printer = {
  del: plain(tables.DeleteRangeResponseSchema),
  get: plain(tables.RangeResponseSchema),
  put: plain(tables.PutResponseSchema),
  txn: plain(tables.TxnResponseSchema),
  watch: (r) => [
    encode(tables.WatchResponseSchema, {
      header: r.header,
      events: r.events,
      compact_revision: r.compactRevision,
      canceled: r.isCanceled,
      created: r.isCreated,
    }),
  ],
  grant: (r) => header(r.header),
  revoke: wrapped(tables.LeaseRevokeResponseSchema),
  keepAlive: (r) => header(r.header),
  timeToLive: ({ response }) => header(response.header),
  leases: (r) => header(r.header),
  memberAdd: plain(tables.MemberAddResponseSchema),
  memberRemove: wrapped(tables.MemberRemoveResponseSchema),
  memberUpdate: wrapped(tables.MemberUpdateResponseSchema),
  memberPromote: wrapped(tables.MemberPromoteResponseSchema),
  memberList: plain(tables.MemberListResponseSchema),
  moveLeader: wrapped(tables.MoveLeaderResponseSchema),
  downgradeValidate: plain(tables.DowngradeResponseSchema),
  downgradeEnable: plain(tables.DowngradeResponseSchema),
  downgradeCancel: plain(tables.DowngradeResponseSchema),
  alarm: plain(tables.AlarmResponseSchema),
  ...authResponses({ plain, wrapped }),
};
