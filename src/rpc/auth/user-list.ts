/** Auth.UserList. */

import { AuthUserListResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authUserList } from "../../requests/auth/user-list.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const userListMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/UserList",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authUserList, AuthUserListResponseSchema, (users) => ({ users })),
};
