/** `role add`, `delete`, `get`, `list`, `grant-permission` and `revoke-permission`. */
import * as methods from "../../../client/methods/auth.ts";
import { prefixEnd } from "../../../lib/bytes.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, orExit } from "../exit.ts";
import { bytesOf, textOf } from "../words.ts";

function onlyName({ args }: CtlCall, command: string): string {
  const [name] = args.map(textOf);
  if (name === undefined || args.length !== 1) {
    return badArguments(`role ${command} command requires role name as its argument`);
  }
  return name;
}

export async function add(call: CtlCall): Promise<undefined> {
  const role = onlyName(call, "add");
  const client = await call.client();
  await call.display("roleAdd", {
    role,
    response: await orExit(client.unary(methods.roleAdd, { name: role })),
  });
}

export async function remove(call: CtlCall): Promise<undefined> {
  const role = onlyName(call, "delete");
  const client = await call.client();
  await call.display("roleDelete", {
    role,
    response: await orExit(client.unary(methods.roleDelete, { role })),
  });
}

export async function get(call: CtlCall): Promise<undefined> {
  const role = onlyName(call, "get");
  const client = await call.client();
  await call.display("roleGet", { role, response: await orExit(client.unary(methods.roleGet, { role })) });
}

export async function list(call: CtlCall): Promise<undefined> {
  if (call.args.length > 0) badArguments("role list command requires no arguments");
  const client = await call.client();
  await call.display("roleList", await orExit(client.unary(methods.roleList, {})));
}

const none = new Uint8Array(0);
const zero = Uint8Array.of(0);
const permissions: Readonly<Record<string, number>> = { READ: 0, WRITE: 1, READWRITE: 2 };

export async function grantPermission(call: CtlCall): Promise<undefined> {
  const [role, kind, ...keys] = call.args;
  if (role === undefined || kind === undefined || keys.length === 0) {
    return badArguments(
      "role grant command requires role name, permission type, and key [endkey] as its argument",
    );
  }

  const typeName = kind.toUpperCase();
  if (!Object.hasOwn(permissions, typeName)) return badArguments(`invalid permission type: ${kind}`);
  const permType = permissions[typeName]!;

  const range = permissionRange(call, keys);
  const client = await call.client();
  const request = { name: textOf(role), perm: { permType, ...range } };
  await call.display("roleGrant", {
    role,
    response: await orExit(client.unary(methods.roleGrantPermission, request)),
  });
}

export async function revokePermission(call: CtlCall): Promise<undefined> {
  const [role, ...keys] = call.args;
  if (role === undefined || keys.length === 0) {
    return badArguments("role revoke-permission command requires role name and key [endkey] as its argument");
  }
  const range = permissionRange(call, keys);
  const client = await call.client();
  const response = await orExit(client.unary(methods.roleRevokePermission, { role: textOf(role), ...range }));
  await call.display("roleRevoke", { role, key: bytesOf(keys[0]!), rangeEnd: range.range_end, response });
}

/** An empty key with --prefix or --from-key selects all keys. */
function permissionRange(
  { flags }: CtlCall,
  [arg = "", end]: readonly string[],
): { key: Uint8Array; range_end: Uint8Array } {
  const isPrefix = flags.bool("prefix");
  const isFromKey = flags.bool("from-key");

  if (arg !== "" && end !== undefined) {
    if (isPrefix) badArguments("unexpected endkey argument with --prefix flag");
    if (isFromKey) badArguments("unexpected endkey argument with --from-key flag");
    return { key: bytesOf(arg), range_end: bytesOf(end) };
  }

  if (isPrefix && isFromKey) badArguments("--from-key and --prefix flags are mutually exclusive");
  if (arg === "") return { key: zero, range_end: isPrefix || isFromKey ? zero : none };

  const key = bytesOf(arg);
  if (isPrefix) return { key, range_end: prefixEnd(key) };
  return { key, range_end: isFromKey ? zero : none };
}
