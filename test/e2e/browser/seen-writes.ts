/** Tests that a write prompts before it replaces or revokes anything that the user has not seen. */
import assert from "node:assert/strict";
import { postJson } from "../../framework/http.ts";
import { base64, button, type ConsoleSuite, pressInDialog, screenshots } from "./console-page.ts";
import { type ClusterScene, checkEach, checkEachInCluster, type Scene } from "./own-server.ts";

export async function checkSeenWrites(suite: ConsoleSuite): Promise<void> {
  await checkEach(suite, {
    "seen: a restore prompts before it replaces a version that the history does not list": restoreFromHistory,
    "seen: a restore from a link to the past prompts before it replaces a later version": restoreFromLink,
    "seen: a grant takes no permission away without a question": grants,
    "seen: a reduction takes effect beside another permission on the same key": reduction,
    "seen: a revocation prompts, and prompts again if it would take more": revocations,
  });
  await checkEachInCluster(suite, {
    "seen: a member's removal prompts again if the quorum has changed": removal,
  });
}

async function restoreFromHistory({ page, keys, open }: Scene): Promise<void> {
  const [first, second] = [await keys.put("config", "first"), await keys.put("config", "second")];
  await open("keys/config");
  await button(page, "History").click();
  await button(page, `Open revision ${second}`).click();
  await keys.put("config", "unseen");
  await page.getByText("The key has changed since this history was read.").waitFor();

  await button(page, `Open revision ${first}`).click();
  await button(page, "Restore this version").click();
  await page.getByRole("dialog", { name: "The key was changed" }).getByText("− unseen").waitFor();
  assert.equal(await keys.storedAt("config"), "unseen");
  await pressInDialog(page, "Overwrite");

  // The history now lists every version, so the next restore needs no question.
  await button(page, `Open revision ${second + 2}`).waitFor();
  await keys.put("config", "listed");
  await button(page, "Refresh").click();
  await page.getByRole("cell", { name: "listed" }).waitFor();
  await button(page, `Open revision ${second}`).click();
  await button(page, "Restore this version").click();
  await button(page, `Open revision ${second + 4}`).waitFor();
  assert.equal(await keys.storedAt("config"), "second");
}

async function restoreFromLink({ page, keys, open }: Scene): Promise<void> {
  const revision = await keys.put("config", "first");
  await keys.put("config", "unseen");
  await open(`keys/config?revision=${revision}`);
  await button(page, "Restore this version").click();
  await page.getByRole("dialog", { name: "The key was changed" }).getByText("− unseen").waitFor();
  await pressInDialog(page, "Go back");
  assert.equal(await keys.storedAt("config"), "unseen");
}

const prefixX = { key: base64("x/"), range_end: base64("x0") };

function accountsOf({ server }: Scene) {
  const post = <T>(path: string, body: object) => postJson<T>(server.clientPort, `/v3/auth/${path}`, body);
  const permissions = async () => (await post<{ perm?: object[] }>("role/get", { role: "app" })).perm ?? [];
  return { post, permissions };
}

async function grants(scene: Scene): Promise<void> {
  const { page, open } = scene;
  const { post, permissions } = accountsOf(scene);
  const grant = async (type: string, key: string) => {
    await button(page, "Grant").click();
    await page.getByRole("combobox", { name: "Permission" }).selectOption(type);
    await page.getByLabel("Key or prefix").fill(key);
    await pressInDialog(page, "Grant");
  };
  await post("role/add", { name: "app" });
  await open("users");
  await grant("READ", "x/");
  await button(page, "Revoke read x/*").waitFor();
  await grant("WRITE", "x/*");
  await button(page, "Revoke readwrite x/*").waitFor();
  assert.deepEqual(await permissions(), [{ permType: "READWRITE", ...prefixX }]);

  await grant("WRITE", "x/");
  await page.getByText("would keep only write x/*").waitFor();
  assert.deepEqual(await permissions(), [{ permType: "READWRITE", ...prefixX }]);
  await pressInDialog(page, "Reduce");
  await button(page, "Revoke write x/*").waitFor();
}

async function reduction(scene: Scene): Promise<void> {
  const { page, open } = scene;
  const { post, permissions } = accountsOf(scene);
  const singleKey = { permType: "WRITE", key: prefixX.key };
  await post("role/add", { name: "app" });
  await post("role/grant", { name: "app", perm: singleKey });
  await post("role/grant", { name: "app", perm: { permType: "READWRITE", ...prefixX } });
  await open("users");

  await button(page, "Grant").click();
  await page.getByLabel("Key or prefix").fill("x/");
  await pressInDialog(page, "Grant");
  await pressInDialog(page, "Reduce");
  await page.getByText("The role has read x/*.").waitFor();
  // JSON omits the type READ, which is 0.
  assert.deepEqual(await permissions(), [singleKey, prefixX]);
}

async function revocations(scene: Scene): Promise<void> {
  const { suite, page, open } = scene;
  const { post, permissions } = accountsOf(scene);
  await post("role/add", { name: "app" });
  await post("role/grant", { name: "app", perm: { permType: "READ", ...prefixX } });
  await post("user/add", { name: "ann", options: { no_password: true } });
  await post("user/grant", { user: "ann", role: "app" });
  await open("users");

  await button(page, "Revoke the role app from ann").click();
  await page.getByText("The role app permits read x/*.").waitFor();
  await pressInDialog(page, "Cancel");

  await button(page, "Revoke read x/*").click();
  await page.getByText("Users with this role: ann.").waitFor();
  await post("role/grant", { name: "app", perm: { permType: "READWRITE", ...prefixX } });
  await pressInDialog(page, "Revoke");
  await page.getByText("The role app loses readwrite x/*.").waitFor();
  assert.equal((await permissions()).length, 1);
  await screenshots(suite, page, "revoke-permission");

  await pressInDialog(page, "Revoke");
  await page.getByText("Revoked.").waitFor();
  assert.deepEqual(await permissions(), []);
}

async function removal({ cluster, page }: ClusterScene): Promise<void> {
  const [, second, third] = cluster.members;
  await page.getByRole("link", { name: "Cluster" }).click();
  await button(page, `Remove: ${second!.name}`).click();
  await page.getByText("The cluster will have 2 voters").waitFor();

  await third!.kill();
  await pressInDialog(page, "Remove");
  await page.getByText("The quorum would be lost").waitFor();
  assert.ok(await button(page, "Remove").isDisabled());

  await cluster.startMember(third!);
  await page.getByText("The cluster will have 2 voters").waitFor();
  assert.ok(await button(page, "Remove").isEnabled());
}
