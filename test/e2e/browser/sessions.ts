/** Tests the start and the end of a session, and that nothing locks everybody out. */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { httpGet, postJson } from "../../framework/http.ts";
import {
  base64,
  button,
  type ConsoleSuite,
  logIn,
  node,
  pressInDialog,
  screenshots,
} from "./console-page.ts";
import { typedText } from "./editing.ts";
import { checkEach, type Scene } from "./own-server.ts";
import { createRootUser } from "./protocols.ts";

export const checkSessions = (suite: ConsoleSuite) =>
  checkEach(suite, {
    "session: a logout ends the watch, and clears the page": logout,
    "session: after a rejected token, only the same user gets the text and the watch back": rejectedToken,
    "session: the undo of a deletion survives a rejected token, and gives a key its last value":
      undoAfterLogin,
    "session: a dialog that is still loading does not open after a logout": lateDialog,
    "session: turning authentication on and off locks nobody out": authSwitch,
  });

/** Turns authentication on, and returns a function that calls the gateway as root. */
export async function secure({ server, page, keys }: Scene) {
  await keys.put("secret/db", "hunter2");
  await createRootUser(server.clientPort);
  await postJson(server.clientPort, "/v3/auth/user/add", { name: "other", password: "secret" });
  await postJson(server.clientPort, "/v3/auth/user/grant", { user: "other", role: "root" });
  await postJson(server.clientPort, "/v3/auth/enable", {});
  await logIn(page, "root", "secret");
  await button(page, "Log out").waitFor();
  return (path: string, body: object) => asRoot(server.clientPort, path, body);
}

async function asRoot(port: number, path: string, body: object): Promise<unknown> {
  const credentials = { name: "root", password: "secret" };
  const { token } = await postJson<{ token: string }>(port, "/v3/auth/authenticate", credentials);
  return postJson(port, `/v3/${path}`, body, [`Authorization: ${token}`]);
}

async function assertLocked(page: Page): Promise<void> {
  await page.getByRole("dialog", { name: "Log in" }).waitFor();
  assert.doesNotMatch(await page.content(), /secret\/|hunter|typed/);
}

async function logout(scene: Scene): Promise<void> {
  const { suite, server, page, open } = scene;
  const post = await secure(scene);
  await open("watch/secret/?prefix");
  await page.getByText("Watching: 0 events").waitFor();
  await post("kv/put", { key: base64("secret/api"), value: base64("hunter3") });
  await page.getByText("hunter3").waitFor();

  await button(page, "Log out").click();
  await assertLocked(page);
  assert.doesNotMatch(page.url(), /secret/);
  await screenshots(suite, page, "logged-out");
  await eventually("the watch ends", async () =>
    /^etcd_debugging_mvcc_watcher_total 0$/m.test((await httpGet(server.clientPort, "/metrics")).body),
  );

  await logIn(page, "root", "secret");
  await page.getByText("Not watching.").waitFor();
  assert.equal(await page.getByText("hunter3").count(), 0);
}

async function rejectedToken(scene: Scene): Promise<void> {
  const { page, open } = scene;
  const post = await secure(scene);
  const rejectToken = async () => {
    await post("auth/user/changepw", { name: "root", password: "secret" });
    await assertLocked(page);
  };
  await open("watch/secret/?prefix");
  await page.getByText("Watching: 0 events").waitFor();
  await open("keys/secret/db");
  await button(page, "Edit").click();
  await page.getByRole("textbox", { name: "Value" }).fill("typed");

  await rejectToken();
  await post("kv/put", { key: base64("secret/meanwhile") });
  await logIn(page, "root", "secret");
  await page.getByRole("dialog", { name: "Edit the value" }).waitFor();
  assert.equal(await typedText(page), "typed");
  await open("watch");
  await page.getByText("secret/meanwhile").waitFor();

  await rejectToken();
  await logIn(page, "other", "secret");
  await page.getByText("Not watching.").waitFor();
  assert.doesNotMatch(await page.content(), /secret\/|typed/);
}

async function undoAfterLogin(scene: Scene): Promise<void> {
  const { page, open } = scene;
  const post = await secure(scene);
  const key = base64("secret/db");
  await open("keys/secret/db");
  await button(page, "Delete").click();
  await pressInDialog(page, "Delete");
  await page.getByText("Deleted 1 key.").waitFor();

  await post("kv/put", { key, value: base64("later") });
  await post("kv/deleterange", { key });
  await post("auth/user/changepw", { name: "root", password: "secret" });
  await assertLocked(page);
  await logIn(page, "root", "secret");

  await page.locator(".notice").getByRole("button", { name: "Undo" }).click();
  await page.getByRole("dialog").getByText("All deletions").click();
  await pressInDialog(page, "Restore");
  await page.getByText("Restored 1 key").waitFor();
  assert.match(JSON.stringify(await post("kv/range", { key })), new RegExp(base64("later")));
}

async function lateDialog(scene: Scene): Promise<void> {
  const { page, open } = scene;
  await secure(scene);
  await open("keys/secret/db");
  await page.getByText("hunter2").waitFor();

  const loggedOut = Promise.withResolvers<void>();
  await page.route("**/*.js", (route) => loggedOut.promise.then(() => route.continue()));
  await button(page, "Edit").click();
  await button(page, "Log out").click();
  await assertLocked(page);
  loggedOut.resolve();

  // Logging in takes longer than loading the editor, which would then cover the page.
  await logIn(page, "other", "secret");
  await button(page, "Log out").waitFor();
  assert.equal(await page.getByRole("dialog").count(), 0);
}

async function authSwitch({ suite, server, page, keys, open }: Scene): Promise<void> {
  const turnOn = async (again = "secret") => {
    await page.getByLabel("Password of root").fill("secret");
    await page.getByLabel("Repeat it").fill(again);
    await pressInDialog(page, "Turn on");
  };
  await keys.put("greeting", "");
  await postJson(server.clientPort, "/v3/auth/user/add", { name: "root", options: { no_password: true } });
  await open("users");
  await button(page, "Turn on").click();
  await turnOn("secert");
  await page.getByText("the two passwords differ").waitFor();
  await turnOn();
  await page.getByText("root was added without a password, and cannot get one.").waitFor();
  await screenshots(suite, page, "turn-on");

  await postJson(server.clientPort, "/v3/auth/user/delete", { name: "root" });
  await turnOn();
  await page.getByText("This adds the user root").waitFor();
  await turnOn();
  await button(page, "Log out").waitFor();
  await page.getByText("everything").waitFor();
  assert.equal(await button(page, "Delete").count(), 0);

  await button(page, "Turn off").click();
  await pressInDialog(page, "Turn off");
  await button(page, "Log out").waitFor({ state: "detached" });

  // Now root exists, and gets the password again.
  await button(page, "Turn on").click();
  await turnOn();
  await button(page, "Log out").click();
  await page.getByRole("dialog", { name: "Log in" }).waitFor();
  await asRoot(server.clientPort, "auth/disable", {});
  await page.getByRole("link", { name: "Keys" }).click();
  await node(page, "greeting").waitFor();
}
