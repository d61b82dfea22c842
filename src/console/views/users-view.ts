/** The Users view: users, roles and permissions. */
import * as auth from "../../client/methods/auth.ts";
import type { Method } from "../../client/methods/method.ts";
import type { Permission } from "../../codec/gen/plain.ts";
import { Permission_Type } from "../../codec/gen/services.ts";
import type { PlainInit } from "../../codec/services.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { messageOf } from "../../lib/caught.ts";
import { call } from "../api.ts";
import { displayKey, parseKey, prefixEnd, rangeStart } from "../bytes.ts";
import { action, h, notify, replace, showDialog } from "../dom.ts";
import type { ViewFactory } from "../view.ts";

/** In the order of their numbers. */
const permissionTypes = Object.keys(Permission_Type);

interface Role {
  readonly name: string;
  readonly permissions: readonly Permission[];
}
interface User {
  readonly name: string;
  readonly roles: readonly string[];
}

async function read(): Promise<{ isEnabled: boolean; users: User[]; roles: Role[] }> {
  const { enabled } = await call(auth.authStatus, {});
  const [{ users }, { roles }] = await Promise.all([call(auth.userList, {}), call(auth.roleList, {})]);
  const [details, permissions] = await Promise.all([
    Promise.all(users.map((name) => call(auth.userGet, { name }))),
    Promise.all(roles.map((role) => call(auth.roleGet, { role }))),
  ]);
  return {
    isEnabled: enabled,
    users: users.map((name, i) => ({ name, roles: details[i]!.roles })),
    roles: roles.map((name, i) => ({ name, permissions: permissions[i]!.perm })),
  };
}

export const usersView: ViewFactory = () => {
  const body = h("div", {}, h("p", { class: "dim" }, "Loading…"));
  const load = async (): Promise<void> => {
    const { isEnabled, users, roles } = await read();
    replace(body, switchCard(isEnabled, change), usersCard(users, roles, change), rolesCard(roles, change));
  };
  const quietly = () => {
    load().catch((error: unknown) =>
      replace(body, h("p", { class: "problem", role: "alert" }, messageOf(error))),
    );
  };
  /** Makes a call, shows a confirmation and reloads the view. */
  const change: Change = async (method, request, done) => {
    await call(method, request);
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

function switchCard(isEnabled: boolean, change: Change): HTMLElement {
  const turn = action(() =>
    showDialog({
      title: isEnabled ? "Turn authentication off?" : "Turn authentication on?",
      text: isEnabled
        ? "All clients will have unrestricted access."
        : "Requires a user named root with the role root. All clients will have to authenticate.",
      button: isEnabled ? "Turn off" : "Turn on",
      danger: isEnabled,
      submit: () =>
        change(
          isEnabled ? auth.authDisable : auth.authEnable,
          {},
          isEnabled ? "Authentication is off." : "Authentication is on.",
        ),
    }),
  );
  return h(
    "div",
    { class: "card row" },
    h("span", { class: "grow" }, "Authentication is ", h("strong", {}, isEnabled ? "on" : "off"), "."),
    h("button", { onclick: turn }, isEnabled ? "Turn off" : "Turn on"),
  );
}

function usersCard(users: readonly User[], roles: readonly Role[], change: Change): HTMLElement {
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
      submit: ({ name = "", password = "" }) =>
        change(
          auth.userAdd,
          password === "" ? { name, options: { no_password: true } } : { name, password },
          "Added.",
        ),
    }),
  );
  const rows = users.map((user) => userRow(user, roles, change));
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

function userRow({ name, roles: own }: User, roles: readonly Role[], change: Change): HTMLElement {
  const others = roles.map((role) => role.name).filter((role) => !own.includes(role));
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
      fields: [{ name: "password", label: "Password", type: "password", required: true }],
      button: "Change",
      submit: ({ password = "" }) => change(auth.userChangePassword, { name, password }, "Changed."),
    }),
  );
  const remove = action(() =>
    showDialog({
      title: `Delete the user ${name}?`,
      button: "Delete",
      danger: true,
      submit: () => change(auth.userDelete, { name }, "Deleted."),
    }),
  );
  const tags = own.map((role) =>
    removableTag(role, `Revoke the role ${role} from ${name}`, () =>
      change(auth.userRevokeRole, { name, role }, "Revoked."),
    ),
  );
  return h(
    "li",
    { class: "row wrap" },
    h("strong", {}, name),
    h("span", { class: "row wrap tags" }, tags),
    others.length > 0 && h("button", { class: "small", onclick: grant }, "Grant a role"),
    h("button", { class: "small", onclick: password }, "Password"),
    h("button", { class: "small danger", onclick: remove }, "Delete"),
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

function rolesCard(roles: readonly Role[], change: Change): HTMLElement {
  const add = action(() =>
    showDialog({
      title: "New role",
      fields: [{ name: "name", label: "Name", required: true }],
      button: "Add",
      submit: ({ name = "" }) => change(auth.roleAdd, { name }, "Added."),
    }),
  );
  const rows = roles.map((role) => roleRow(role, change));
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

function roleRow({ name, permissions }: Role, change: Change): HTMLElement {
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
      title: `Delete the role ${name}?`,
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
  const isRoot = name === "root";
  return h(
    "li",
    { class: "row wrap" },
    h("strong", {}, name),
    h("span", { class: "row wrap tags mono" }, isRoot ? h("span", { class: "dim" }, "everything") : tags),
    !isRoot && h("button", { class: "small", onclick: grant }, "Grant"),
    h("button", { class: "small danger", onclick: remove }, "Delete"),
  );
}

function rangeText(key: string, end: string): string {
  if (end === "") return displayKey(key);
  if (end === "\0") return key === "\0" ? "all keys" : `${displayKey(key)} and later keys`;
  return end === prefixEnd(key) ? `${displayKey(key)}*` : `${displayKey(key)} to ${displayKey(end)}`;
}
