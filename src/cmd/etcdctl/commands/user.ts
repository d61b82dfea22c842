/** `user add`, `delete`, `get`, `list`, `passwd`, `grant-role` and `revoke-role`. */
import * as methods from "../../../client/methods/auth.ts";
import { toBinaryKey } from "../../../lib/binary-key.ts";
import { ClusterConnection } from "../../../provision/cluster/connection.ts";
import { remoteAccounts } from "../../../provision/cluster/remote-accounts.ts";
import {
  byRange,
  type Permission,
  prefixPermission,
  splitGrant,
} from "../../../provision/file/permissions.ts";
import type { CtlCall } from "../call.ts";
import { badArguments, Exit, ExitCode, orExit } from "../exit.ts";
import { bytesOf, textOf } from "../words.ts";

function onlyName({ args }: CtlCall, command: string): string {
  const [name] = args.map(textOf);
  if (name === undefined || args.length !== 1) {
    return badArguments(`user ${command} command requires user name as its argument`);
  }
  return name;
}

/** Prompts twice for a password or, if not interactive, reads the first word of stdin. */
async function promptPassword({ flags, io }: CtlCall, name: string): Promise<string> {
  if (!flags.bool("interactive")) {
    const line = await io.readLine({ isExact: true });
    return line?.text.trim().split(/\s+/)[0] ?? "";
  }
  const readPassword = (prompt: string): Promise<string> =>
    orExit(io.promptSecret(prompt), ExitCode.badArguments, (message) => `failed to ask password: ${message}`);
  const password = await readPassword(`Password of ${name}: `);
  if (password === "") badArguments("empty password");
  const again = await readPassword(`Type password of ${name} again for confirmation: `);
  if (password !== again) badArguments("given passwords are different");
  return password;
}

async function newUser(call: CtlCall, arg: string): Promise<{ name: string; password: string }> {
  const { flags } = call;
  if (flags.bool("no-password")) return { name: arg, password: "" };
  const given = flags.string("new-user-password");
  if (given !== "") return { name: arg, password: given };
  const colon = arg.indexOf(":");
  if (colon < 0) return { name: arg, password: await promptPassword(call, arg) };
  if (colon === 0) badArguments("empty user name is not allowed");
  return { name: arg.slice(0, colon), password: arg.slice(colon + 1) };
}

/** Returns what `--grant` and `--grant-key` request. Without a type of access, that is "readwrite". */
function permissionsFromFlags({ flags }: CtlCall): Permission[] {
  const grantsOf = (flag: string, noun: string) =>
    flags
      .strings(flag)
      .filter((text) => text !== "")
      .map((text) => {
        const grant = toBinaryKey(bytesOf(text));
        const { access, target } = splitGrant(grant) ?? { access: "readwrite" as const, target: grant };
        // An empty prefix would grant every key, and may be a variable that is unset.
        if (target === "") badArguments(`expected a ${noun} after "${grant}"`);
        return { access, target };
      });

  const prefixes = grantsOf("grant", "prefix").map(({ access, target }) => prefixPermission(access, target));
  const keys = grantsOf("grant-key", "key").map(({ access, target }) => ({ access, key: target, end: "" }));
  // The server keeps one permission for each range, so read and write must be joined.
  return [...byRange([...prefixes, ...keys]).values()];
}

export async function add(call: CtlCall): Promise<undefined> {
  const { name, password } = await newUser(call, onlyName(call, "add"));
  // Throws if the password is not UTF-8.
  textOf(password);

  const permissions = permissionsFromFlags(call);

  const client = await call.client();
  const options = { no_password: call.flags.bool("no-password") };
  const response = await orExit(client.unary(methods.userAdd, { name, password, options }));
  await call.display("userAdd", { user: name, response });

  if (permissions.length === 0) return;

  // An existing role could have other permissions and other users, so it is an error.
  const store = remoteAccounts(new ClusterConnection(client, call.flags.durationMs("command-timeout")));
  await orExit(store.addRole(name));
  for (const permission of permissions) await orExit(store.grantPermission(name, permission));
  const granted = await orExit(client.unary(methods.userGrantRole, { user: name, role: name }));
  await call.display("userGrant", { user: name, role: name, response: granted });
}

export async function remove(call: CtlCall): Promise<undefined> {
  const user = onlyName(call, "delete");
  const client = await call.client();
  const response = await orExit(client.unary(methods.userDelete, { name: user }));
  await call.display("userDelete", { user, response });
}

export async function get(call: CtlCall): Promise<undefined> {
  const user = onlyName(call, "get");
  const client = await call.client();
  const response = await orExit(client.unary(methods.userGet, { name: user }));
  if (!call.flags.bool("detail")) {
    await call.display("userGet", { user, response });
    return;
  }
  call.io.out(`User: ${user}\n`);
  for (const role of response.roles) {
    call.io.out("\n");
    await call.display("roleGet", { role, response: await orExit(client.unary(methods.roleGet, { role })) });
  }
}

export async function list(call: CtlCall): Promise<undefined> {
  if (call.args.length > 0) badArguments("user list command requires no arguments");
  const client = await call.client();
  await call.display("userList", await orExit(client.unary(methods.userList, {})));
}

export async function passwd(call: CtlCall): Promise<undefined> {
  const name = onlyName(call, "passwd");
  const password = textOf(await promptPassword(call, name));
  const client = await call.client();
  await call.display(
    "userPassword",
    await orExit(client.unary(methods.userChangePassword, { name, password })),
  );
}

export async function grantRole(call: CtlCall): Promise<undefined> {
  const [user, role] = call.args.map(textOf);
  if (user === undefined || role === undefined || call.args.length !== 2) {
    return badArguments("user grant command requires user name and role name as its argument");
  }
  const client = await call.client();
  const response = await orExit(client.unary(methods.userGrantRole, { user, role }));
  await call.display("userGrant", { user, role, response });
}

export async function revokeRole(call: CtlCall): Promise<undefined> {
  const [user, role] = call.args.map(textOf);
  if (user === undefined || role === undefined || call.args.length !== 2) {
    throw new Exit(
      ExitCode.badArguments,
      "user revoke-role requires user name and role name as its argument",
    );
  }
  const client = await call.client();
  const response = await orExit(client.unary(methods.userRevokeRole, { name: user, role }));
  await call.display("userRevoke", { user, role, response });
}
