/** The Users view: users, roles and permissions. */

import * as auth from "../../client/methods/auth.ts";
import type { Method } from "../../client/methods/method.ts";
import { Permission_Type } from "../../codec/gen/services.ts";
import type { PlainInit } from "../../codec/services.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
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
import { fromText, parseKey, prefixEnd, rangeStart } from "../bytes.ts";
import { cluster } from "../cluster.ts";
import { action, type Field, h, notify, replace, showDialog } from "../dom.ts";
import { errorText } from "../error-text.ts";
import { keyText } from "../key-texts.ts";
import type { ViewFactory } from "../view.ts";

/** In the order of their numbers. */
const permissionTypes = Object.keys(Permission_Type);

const nameText = (name: string): string => keyText(fromText(name));

export const usersView: ViewFactory = () => {
  const body = h("div", {}, h("p", { class: "dim" }, "Loading…"));
  const load = async (): Promise<void> => {
    const accounts = await readAccounts();
    replace(body, switchCard(accounts, change), usersCard(accounts, change), rolesCard(accounts, change));
  };
  const quietly = () => {
    load().catch((error: unknown) =>
      replace(body, h("p", { class: "problem", role: "alert" }, errorText(error))),
    );
  };
  /** Makes a call, shows a confirmation and reloads the view. */
  const change: Change = async (method, request, done) => {
    await changeAccounts(() => call(method, request));
    notify(done);
    quietly();
  };
  quietly();
  return { element: h("div", { class: "page" }, body), show() {}, leave() {} };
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

function turnOn(hasRoot: boolean): Promise<void> {
  const effect = hasRoot ? "This sets the password of the user root" : "This adds the user root";
  return showDialog({
    title: "Turn authentication on?",
    text: ["All clients will have to authenticate.", `${effect}, grants it the role root, and logs you in.`],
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
    submit: async () => {
      await change(auth.authDisable, {}, "Authentication is off.");
      void showNewUser();
    },
  });
}

function switchCard({ isEnabled, users }: Accounts, change: Change): HTMLElement {
  const turn = action(() => (isEnabled ? turnOff(change) : turnOn(users.some(({ name }) => name === root))));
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
    showDialog({
      title: `Delete the user ${nameText(name)}?`,
      button: "Delete",
      danger: true,
      submit: () => change(auth.userDelete, { name }, "Deleted."),
    }),
  );
  const tags = own.map((role) =>
    isRequired && role === root
      ? h("span", { class: "tag" }, role)
      : removableTag(nameText(role), `Revoke the role ${role} from ${name}`, () =>
          change(auth.userRevokeRole, { name, role }, "Revoked."),
        ),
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

function removableTag(text: string, label: string, remove: () => Promise<void>): HTMLElement {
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
      submit: ({ permType = "READ", key = "", isPrefix }) => {
        const bytes = parseKey(key);
        const range =
          isPrefix === "true"
            ? { key: rangeStart(bytes), range_end: fromBinaryKey(prefixEnd(bytes)) }
            : { key: fromBinaryKey(bytes) };
        return change(
          auth.roleGrantPermission,
          { name, perm: { permType: permissionTypes.indexOf(permType), ...range } },
          "Granted.",
        );
      },
    }),
  );
  const remove = action(() =>
    showDialog({
      title: `Delete the role ${nameText(name)}?`,
      button: "Delete",
      danger: true,
      submit: () => change(auth.roleDelete, { role: name }, "Deleted."),
    }),
  );
  const tags = permissions.map((permission) => {
    const { key, range_end, permType } = permission;
    const text = `${permissionTypes[permType]!.toLowerCase()} ${rangeText(toBinaryKey(key), toBinaryKey(range_end))}`;
    return removableTag(text, `Revoke ${text}`, () =>
      change(auth.roleRevokePermission, { role: name, key, range_end }, "Revoked."),
    );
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

function rangeText(key: string, end: string): string {
  if (end === "") return keyText(key);
  if (end === "\0") return key === "\0" ? "all keys" : `${keyText(key)} and later keys`;
  return end === prefixEnd(key) ? `${keyText(key)}*` : `${keyText(key)} to ${keyText(end)}`;
}
