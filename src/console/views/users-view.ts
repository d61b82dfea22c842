/** The Users view: users, roles and permissions. */

import * as auth from "../../client/methods/auth.ts";
import type { Method } from "../../client/methods/method.ts";
import type { Permission } from "../../codec/gen/plain.ts";
import { Permission_Type } from "../../codec/gen/services.ts";
import type { PlainInit } from "../../codec/services.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import {
  effectOfDeletingRole,
  effectOfDeletingUser,
  effectOfEnablingAuth,
  effectOfRevokingPermission,
  effectOfRevokingRole,
  nameText,
} from "../account-effects.ts";
import {
  type Accounts,
  changeAccounts,
  checkName,
  enableAuth,
  type Role,
  readAccounts,
  root,
  setPassword,
  type User,
} from "../accounts.ts";
import { call } from "../api.ts";
import { cluster } from "../cluster.ts";
import { action, type Field, h, notify, patch, replace, showDialog, userConfirms } from "../dom.ts";
import { errorText } from "../error-text.ts";
import { isSameRange, parseRange, permissionText, permissionTypes, rangeText } from "../permission-text.ts";
import type { ViewFactory } from "../view.ts";
import { confirmEffect } from "./confirm-effect.ts";

export const usersView: ViewFactory = () => {
  const body = h("div", {}, h("p", { class: "dim" }, "Loading…"));
  /** The version of the accounts that is shown, or being read. Undefined after a failure. */
  let version: string | undefined;
  let loadCount = 0;
  const load = async (): Promise<void> => {
    const count = ++loadCount;
    version = cluster.accountsVersion;
    try {
      const accounts = await readAccounts();
      if (count !== loadCount) return;
      replace(body, switchCard(accounts, change), usersCard(accounts, change), rolesCard(accounts, change));
    } catch (error) {
      if (count !== loadCount) return;
      version = undefined;
      patch(body, h("p", { class: "problem", role: "alert" }, errorText(error)));
    }
  };
  /** Makes a call, shows a confirmation and reloads the view. */
  const change: Change = async (method, request, done) => {
    await changeAccounts(() => call(method, request));
    notify(done);
    // The poll reloads the view, and finds a change of the user or of the user's own permissions.
    cluster.poll(true).catch(() => {});
  };
  const leave = cluster.listen(
    () => cluster.isAvailable && version !== cluster.accountsVersion && void load(),
  );
  void load();
  return { element: h("div", { class: "page" }, body), show() {}, leave };
};

type Change = <Request>(
  method: Method<"unary", Request, unknown>,
  request: PlainInit<Request>,
  done: string,
) => Promise<void>;

/** A typing error in root's password would lock everybody out, so it is typed twice. */
function passwordFields(name: string, label = "Password"): Field[] {
  const first: Field = { name: "password", label, type: "password", required: true };
  return name === root ? [first, { ...first, name: "again", label: "Repeat it" }] : [first];
}

/** @throws Error if the entries of `passwordFields` differ. */
function passwordIn({ password = "", again = password }: Readonly<Record<string, string>>): string {
  if (again !== password) throw new Error("the two passwords differ");
  return password;
}

/** The shell notices the change of the user at the poll, and recreates the view. */
const showNewUser = () => cluster.poll(true).catch(() => {});

function turnOn(): Promise<void> {
  return confirmEffect({
    title: "Turn authentication on?",
    effect: effectOfEnablingAuth,
    fields: passwordFields(root, "Password of root"),
    button: "Turn on",
    submit: async (values) => {
      await enableAuth(passwordIn(values));
      notify("Authentication is on.");
      void showNewUser();
    },
  });
}

function turnOff(change: Change): Promise<void> {
  return showDialog({
    title: "Turn authentication off?",
    text: "All clients will have unrestricted access.",
    button: "Turn off",
    danger: true,
    submit: () => change(auth.authDisable, {}, "Authentication is off."),
  });
}

function switchCard({ isEnabled }: Accounts, change: Change): HTMLElement {
  const turn = action(() => (isEnabled ? turnOff(change) : turnOn()));
  return h(
    "div",
    { class: "card row" },
    h("span", { class: "grow" }, "Authentication is ", h("strong", {}, isEnabled ? "on" : "off"), "."),
    h("button", { onclick: turn }, isEnabled ? "Turn off" : "Turn on"),
  );
}

function usersCard(accounts: Accounts, change: Change): HTMLElement {
  const add = action(() =>
    showDialog({
      title: "New user",
      fields: [
        { name: "name", label: "Name", required: true },
        {
          name: "password",
          label: "Password",
          type: "password",
          hint: "If empty, the user can authenticate only with a client certificate.",
        },
      ],
      button: "Add",
      submit: async ({ name = "", password = "" }) => {
        const secret = password === "" ? { options: { no_password: true } } : { password };
        await change(auth.userAdd, { name: checkName(name), ...secret }, "Added.");
      },
    }),
  );
  const rows = accounts.users.map((user) => userRow(user, accounts, change));
  return h(
    "section",
    { class: "card" },
    h(
      "header",
      { class: "row" },
      h("h2", { class: "grow" }, "Users"),
      h("button", { class: "primary", onclick: add }, "New user"),
    ),
    rows.length === 0 ? h("p", { class: "empty" }, "There are no users.") : h("ul", { class: "plain" }, rows),
  );
}

function userRow({ name, roles: own }: User, { isEnabled, roles }: Accounts, change: Change): HTMLElement {
  // The role root can be granted without having been added. It is last, so that it is not the default.
  const grantable = [...roles.map((role) => role.name).filter((role) => role !== root), root];
  const others = grantable.filter((role) => !own.includes(role));
  const isRequired = isEnabled && name === root;
  const grant = action(() =>
    showDialog({
      title: `Grant a role to ${name}`,
      fields: [{ name: "role", label: "Role", choices: others }],
      button: "Grant",
      submit: ({ role = "" }) => change(auth.userGrantRole, { user: name, role }, "Granted."),
    }),
  );
  const password = action(() =>
    showDialog({
      title: `Change the password of ${name}`,
      fields: passwordFields(name),
      button: "Change",
      submit: async (values) => {
        await setPassword(name, passwordIn(values));
        notify("Changed.");
      },
    }),
  );
  const remove = action(() =>
    confirmEffect({
      title: `Delete the user ${nameText(name)}?`,
      effect: () => effectOfDeletingUser(name),
      button: "Delete",
      danger: true,
      submit: () => change(auth.userDelete, { name }, "Deleted."),
    }),
  );
  const tags = own.map((role) =>
    isRequired && role === root
      ? h("span", { class: "tag" }, role)
      : removableTag(nameText(role), {
          label: `Revoke the role ${nameText(role)} from ${nameText(name)}`,
          effect: () => effectOfRevokingRole(name, role),
          submit: () => change(auth.userRevokeRole, { name, role }, "Revoked."),
        }),
  );
  return h(
    "li",
    { class: "row wrap" },
    h("strong", {}, nameText(name)),
    h("span", { class: "row wrap tags" }, tags),
    others.length > 0 && h("button", { class: "small", onclick: grant }, "Grant a role"),
    h("button", { class: "small", onclick: password }, "Password"),
    !isRequired && h("button", { class: "small danger", onclick: remove }, "Delete"),
  );
}

interface Revocation {
  readonly label: string;
  /** That of the question. Default: the label. */
  readonly title?: string;
  readonly effect: () => Promise<string[]>;
  readonly submit: () => Promise<void>;
}

function removableTag(text: string, { label, title = `${label}?`, effect, submit }: Revocation): HTMLElement {
  const remove = () => confirmEffect({ title, effect, button: "Revoke", danger: true, submit });
  return h(
    "span",
    { class: "tag" },
    text,
    h("button", { class: "cross", "aria-label": label, onclick: action(remove) }, "×"),
  );
}

function rolesCard({ isEnabled, roles }: Accounts, change: Change): HTMLElement {
  const add = action(() =>
    showDialog({
      title: "New role",
      fields: [{ name: "name", label: "Name", required: true }],
      button: "Add",
      submit: async ({ name = "" }) => change(auth.roleAdd, { name: checkName(name) }, "Added."),
    }),
  );
  const rows = roles.map((role) => roleRow(role, isEnabled, change));
  return h(
    "section",
    { class: "card" },
    h(
      "header",
      { class: "row" },
      h("h2", { class: "grow" }, "Roles"),
      h("button", { class: "primary", onclick: add }, "New role"),
    ),
    rows.length === 0 ? h("p", { class: "empty" }, "There are no roles.") : h("ul", { class: "plain" }, rows),
  );
}

function roleRow({ name, permissions }: Role, isAuthEnabled: boolean, change: Change): HTMLElement {
  const grant = action(() =>
    showDialog({
      title: `Grant a permission to ${name}`,
      fields: [
        { name: "permType", label: "Permission", choices: permissionTypes },
        { name: "key", label: "Key or prefix", hint: "An empty prefix matches all keys." },
        { name: "isPrefix", label: "treat as a prefix", type: "checkbox", value: "true" },
      ],
      button: "Grant",
      submit: async ({ permType = "READ", key = "", isPrefix }) => {
        const range = parseRange(key, isPrefix === "true");
        const wanted = { ...range, permType: permissionTypes.indexOf(permType) as Permission_Type };
        await grantPermission(name, wanted, change);
      },
    }),
  );
  const remove = action(() =>
    confirmEffect({
      title: `Delete the role ${nameText(name)}?`,
      effect: () => effectOfDeletingRole(name),
      button: "Delete",
      danger: true,
      submit: () => change(auth.roleDelete, { role: name }, "Deleted."),
    }),
  );
  const tags = permissions.map((permission) => {
    const { key, range_end } = permission;
    const text = permissionText(permission);
    return removableTag(text, {
      label: `Revoke ${text}`,
      title: "Revoke this permission?",
      effect: () => effectOfRevokingPermission(name, permission),
      submit: () => change(auth.roleRevokePermission, { role: name, key, range_end }, "Revoked."),
    });
  });
  const isRoot = name === root;
  return h(
    "li",
    { class: "row wrap" },
    h("strong", {}, nameText(name)),
    h("span", { class: "row wrap tags mono" }, isRoot ? h("span", { class: "dim" }, "everything") : tags),
    !isRoot && h("button", { class: "small", onclick: grant }, "Grant"),
    !(isRoot && isAuthEnabled) && h("button", { class: "small danger", onclick: remove }, "Delete"),
  );
}

/**
 * A grant replaces the role's permission on the same range, so read and write are combined.
 * @throws Error if `wanted` is less than the role has, and the user declines to reduce that.
 */
async function grantPermission(role: string, wanted: Permission, change: Change): Promise<void> {
  const grant = (perm: Permission) =>
    change(auth.roleGrantPermission, { name: role, perm }, `Granted. The role has ${permissionText(perm)}.`);

  const { perm: held } = await call(auth.roleGet, { role });
  const others = held.filter((one) => isSameRange(one, wanted) && one.permType !== wanted.permType);
  if (others.length === 0) return grant(wanted);

  const both = { ...wanted, permType: Permission_Type.READWRITE };
  const isReduction = others.some(({ permType }) => permType === both.permType);
  if (!isReduction) return grant(both);

  const isConfirmed = await userConfirms({
    title: `Reduce the permission on ${rangeText(wanted)}?`,
    text: `The role ${nameText(role)} has ${permissionText(both)}, and would keep only ${permissionText(wanted)}.`,
    button: "Reduce",
    cancel: "Go back",
  });
  if (!isConfirmed) throw new Error(`not changed: the role keeps ${permissionText(both)}`);

  // As in etcd, a grant can replace only the first permission that starts at its key. Any other would stay.
  const { key, range_end } = wanted;
  const sharesKey = held.filter((one) => toBinaryKey(one.key) === toBinaryKey(key)).length > 1;
  if (sharesKey) await changeAccounts(() => call(auth.roleRevokePermission, { role, key, range_end }));
  await grant(wanted);
}
