// Written by scripts/message-tables.ts from authpb/auth.proto: `npm run gen`.

import type { EnumTable, MessageTable } from "../../../codec/message-table.ts";
import type * as pb from "../../authpb/auth_pb.ts";

/** @internal */ export const Permission_Type: typeof pb.Permission_Type = { READ: 0, WRITE: 1, READWRITE: 2 };
/** @internal */ export type Permission_Type = pb.Permission_Type;
export const Permission_TypeSchema: EnumTable = { kind: "enum", numbers: { READ: 0, WRITE: 1, READWRITE: 2 } };

export interface UserAddOptions {
  no_password: boolean;
}

/** @internal */ export const UserAddOptionsSchema: MessageTable<typeof pb.UserAddOptionsSchema, UserAddOptions> = {
  kind: "message",
  typeName: "authpb.UserAddOptions",
  rows: () => [
    [1, "no_password", "bool"],
  ],
};

export interface User {
  name: Uint8Array;
  password: Uint8Array;
  roles: string[];
  options: UserAddOptions | undefined;
}

/** @internal */ export const UserSchema: MessageTable<typeof pb.UserSchema, User> = {
  kind: "message",
  typeName: "authpb.User",
  rows: () => [
    [1, "name", "bytes"],
    [2, "password", "bytes"],
    [3, "roles", "string", "repeated"],
    [4, "options", UserAddOptionsSchema],
  ],
};

export interface Permission {
  permType: number;
  key: Uint8Array;
  range_end: Uint8Array;
}

/** @internal */ export const PermissionSchema: MessageTable<typeof pb.PermissionSchema, Permission> = {
  kind: "message",
  typeName: "authpb.Permission",
  rows: () => [
    [1, "permType", Permission_TypeSchema],
    [2, "key", "bytes"],
    [3, "range_end", "bytes"],
  ],
};

export interface Role {
  name: Uint8Array;
  keyPermission: Permission[];
}

/** @internal */ export const RoleSchema: MessageTable<typeof pb.RoleSchema, Role> = {
  kind: "message",
  typeName: "authpb.Role",
  rows: () => [
    [1, "name", "bytes"],
    [2, "keyPermission", PermissionSchema, "repeated"],
  ],
};
