// Written by scripts/message-tables.ts from authpb/auth.proto: `npm run gen`.


export interface UserAddOptions {
  no_password: boolean;
}

export interface User {
  name: Uint8Array;
  password: Uint8Array;
  roles: string[];
  options: UserAddOptions | undefined;
}

export interface Permission {
  permType: number;
  key: Uint8Array;
  range_end: Uint8Array;
}

export interface Role {
  name: Uint8Array;
  keyPermission: Permission[];
}
