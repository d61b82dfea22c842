/** Describes what a change takes away from users and roles. Each function reads their current state. */
import { type Accounts, type Role, readAccounts, root } from "./accounts.ts";
import { fromText } from "./bytes.ts";
import { cluster } from "./cluster.ts";
import { keyText, namesText } from "./key-texts.ts";
import { isSameRange, type PermissionRange, permissionText } from "./permission-text.ts";

export const nameText = (name: string): string => keyText(fromText(name));

/** Lists all names, because a question is repeated only if its text changes. */
const listText = (names: readonly string[]): string => namesText(names.map(fromText), names.length);

const permissionsOf = ({ roles }: Accounts, role: string): Role["permissions"] =>
  roles.find(({ name }) => name === role)?.permissions ?? [];

function grantsText(accounts: Accounts, role: string): string {
  const listed = permissionsOf(accounts, role).map(permissionText).join(", ");
  return `The role ${nameText(role)} permits ${role === root ? "everything" : listed || "nothing"}.`;
}

function holdersText({ users }: Accounts, role: string): string {
  const holders = users.filter(({ roles }) => roles.includes(role)).map(({ name }) => name);
  return holders.length === 0 ? "No user has this role." : `Users with this role: ${listText(holders)}.`;
}

const selfWarning = (user: string): string[] =>
  user === cluster.state?.user ? ["You are logged in as this user, and may be unable to reverse this."] : [];

export async function effectOfRevokingRole(user: string, role: string): Promise<string[]> {
  return [grantsText(await readAccounts(), role), ...selfWarning(user)];
}

export async function effectOfDeletingUser(user: string): Promise<string[]> {
  const { users } = await readAccounts();
  const roles = users.find(({ name }) => name === user)?.roles ?? [];
  const text = roles.length === 0 ? "The user has no roles." : `The user's roles: ${listText(roles)}.`;
  return [text, ...selfWarning(user)];
}

export async function effectOfDeletingRole(role: string): Promise<string[]> {
  const accounts = await readAccounts();
  return [grantsText(accounts, role), holdersText(accounts, role)];
}

export async function effectOfRevokingPermission(role: string, range: PermissionRange): Promise<string[]> {
  const accounts = await readAccounts();
  const lost = permissionsOf(accounts, role).filter((permission) => isSameRange(permission, range));
  const text = `The role ${nameText(role)} loses ${lost.map(permissionText).join(", ") || "nothing"}.`;
  return [text, holdersText(accounts, role)];
}

export async function effectOfEnablingAuth(): Promise<string[]> {
  const { users } = await readAccounts();
  const hasRoot = users.some(({ name }) => name === root);
  const effect = hasRoot ? "This sets the password of the user root" : "This adds the user root";
  return ["All clients will have to authenticate.", `${effect}, grants it the role root, and logs you in.`];
}
