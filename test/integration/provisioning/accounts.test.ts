/** `ctl export --auth` and `ctl import` of roles and users, over TLS and as a restricted user. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the files contain references to variables.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import { Cluster } from "../../framework/cluster/cluster.ts";
import { scratchDir } from "../../framework/scratch.ts";
import { Ctl, entries, inputOf, timeout } from "./site.ts";

describe("roles and users in a file", { timeout }, () => {
  const dir = scratchDir("accounts");
  const write = (name: string, text: string): string => {
    writeFileSync(join(dir, name), text);
    return join(dir, name);
  };
  let cluster: Cluster;
  let anonymous: Ctl;
  let root: Ctl;
  const as = (login: string): Ctl => anonymous.with(`--user=${login}`);

  before(async () => {
    const ca = await TestCa.create();
    const { cert, key } = await ca.issue({ commonName: "deployer", ips: ["127.0.0.1"] });
    const [caFile, certFile, keyFile] = [write("ca", ca.cert), write("cert", cert), write("key", key)];
    const flags = [`--cert-file=${certFile}`, `--key-file=${keyFile}`, `--trusted-ca-file=${caFile}`];
    cluster = await Cluster.create({
      size: 1,
      dir,
      binary: process.env["ETCD_PROGRAM"],
      tls: { clients: true },
      flags: [...flags, "--client-cert-auth", "--bcrypt-cost=4"],
    });
    await cluster.startMember(cluster.members[0]!);
    anonymous = Ctl.of(cluster).with(`--cacert=${caFile}`, `--cert=${certFile}`, `--key=${keyFile}`);
    await eventually("the server responds", () => anonymous.revision(), { retryOnError: true });

    const deployer = { "no-password": true, roles: ["root"] };
    await anonymous.import({ users: { root: { password: "top", roles: ["root"] }, deployer } });
    assert.match(await anonymous.run("auth status"), /Status: false/);
    await anonymous.run("auth enable");
    root = as("root:top");
  });
  after(() => cluster.close());

  it("are not taken for users without a password while they have one", async () => {
    await root.import({ users: { deployer: { "no-password": true }, moved: { password: "old" } } });
    await root.refuses({ users: { moved: { "no-password": true } } }, "", /has a password, which would keep/);
    await root.run("user delete moved");
  });

  it("are created once, and a password that works is not set again", async () => {
    const input = 'roles: {r: ["read:/r/"]}\nusers: {reader: {password: "${SECRET}", roles: [r]}}\n';
    await root.refuses(input, "", /input:2:28: the variable SECRET is unset/);

    const env = { SECRET: "horse" };
    assert.equal(
      await root.run("import -", { input, env }),
      "+ role r\n+ role r: read:/r/\n+ user reader\n+ user reader: role r\n" +
        "Keys: 0 created, 0 updated, 0 deleted, 0 unchanged. Roles and users: 4 changes.\n",
    );
    const status = await root.run("auth status");
    assert.doesNotMatch(await root.run("import -", { input, env }), /Roles/);
    assert.equal(await root.run("auth status"), status);

    assert.match(
      await root.run("import -", { input, env: { SECRET: "other" } }),
      /^~ user reader: password\nK/,
    );
    await as("reader:other").run("get /r/a");
  });

  it("get exactly their permissions and roles, with grants before revocations", async () => {
    await root.import({
      roles: { a: ["readwrite:/1/", "read:/2/"], b: [] },
      users: { u: { password: "p", roles: ["a", "b"] } },
    });
    const out = await root.import({ roles: { a: ["read:/1/", "read:/3/"] }, users: { u: { roles: ["a"] } } });
    assert.match(
      out,
      /^~ role a: read:\/1\/\n\+ role a: read:\/3\/\n- role a: read:\/2\/\n- user u: role b\nKeys/,
    );

    await root.import({ users: { u: {} } });
    await as("u:p").run("get /1/key");
    assert.match((await as("u:p").try("put /1/key 1")).err, /permission denied/);
  });

  it("lose a wider access also if another permission starts at the same key", async () => {
    const roleWith = (access: string) => ({ s: [{ access, key: "/s" }, `${access}:/s`] });
    await root.import({ roles: roleWith("readwrite"), users: { s: { password: "p", roles: ["s"] } } });
    await root.import({ roles: roleWith("read") });
    for (const key of ["/s", "/s/below"]) {
      await as("s:p").run(`get ${key}`);
      assert.match((await as("s:p").try(`put ${key} 1`)).err, /permission denied/);
    }
  });

  it("are refused if they would lock out root or the caller, or cannot work", async () => {
    await root.import({ users: { admin: { password: "p", roles: ["root"] } } });
    const keys = { "/never": "1" };
    await anonymous.refuses({ keys, users: { root: { roles: [] } } }, "", /root must keep the role root/);
    await anonymous.refuses({ keys, users: { deployer: { roles: [] } } }, "", /deployer runs this import/);
    await as("admin:p").refuses({ keys, users: { admin: { roles: [] } } }, "", /admin runs this import/);
    await root.refuses({ keys, users: { admin: { roles: ["typo"] } } }, "", /has the role typo, expected/);
    await root.refuses({ keys, users: { deployer: { password: "p" } } }, "", /created without a password/);
  });

  it("are deleted if they are absent, and named if only the cluster has them", async () => {
    const users = { gone: { password: "p", roles: ["root"] }, stays: { password: "p", roles: ["old"] } };
    await root.import({ roles: { old: ["read:/old/"] }, users });

    const { err } = await root.try("import -", { input: "users:" });
    assert.match(err, /^Users that only the cluster has: .*gone, .*\nRoles that only the cluster has: .*old/);
    assert.doesNotMatch(err, /\broot\b/);
    assert.equal((await root.try("import -", { input: "keys:" })).err, "");

    const file = { roles: { old: { absent: true } }, users: { gone: { absent: true }, deployer: {} } };
    const { onlyInCluster } = JSON.parse(await root.import(file, "--dry-run -w json"));
    assert.deepEqual(
      onlyInCluster.users.filter((name) => /^(gone|stays|deployer)$/.test(name)),
      ["stays"],
    );
    await as("gone:p").refuses(file, "", /gone runs this import, and cannot be absent/);

    assert.match(await root.import(file), /^- user gone\n- role old\nKeys/);
    assert.match((await as("gone:p").try("get /a")).err, /authentication failed/);
    assert.match((await as("stays:p").try("get /old/a")).err, /permission denied/);
    assert.doesNotMatch(await root.import(file), /Roles/);

    // A user without the role root may import a file that changes no account.
    await as("stays:p").import({ users: { stays: { roles: [] } } });
  });

  it("may change the caller's own password", async () => {
    await root.import({ users: { own: { password: "1", roles: ["root"] }, next: { password: "1" } } });
    await as("own:1").import({ users: { own: { password: "2" }, next: { password: "2" } } });
    await as("own:2").run("user get next");
  });

  it("are exported in every form, and imported with passwords from another file", async () => {
    const forms = [
      "read:",
      { access: "write", key: "/from", "range-end": "\0" },
      { access: "read", key: "/one" },
      { access: "readwrite", key: "/x", "range-end": "/z" },
      { access: "read", key: "/w==", "range-end": "//8=", encoding: "base64" },
    ];
    await root.import({ roles: { root: [], forms }, users: { f: { password: "p", roles: ["forms"] } } });
    const exported = await root.run("export --auth /nothing/");
    const { roles, users } = JSON.parse(exported);
    assert.deepEqual([new Set(roles.forms), users.f], [new Set(forms), { roles: ["forms"] }]);
    assert.doesNotMatch(await root.import(exported), /Roles/);

    await root.run("user delete f");
    await root.run("role delete forms");
    await root.import(exported, write("passwords.yml", "users: {f: {password: q}}"));
    assert.equal(await root.run("export --auth /nothing/"), exported);
    await as("f:q").run("get /one");
  });

  it("let a restricted user import its own keys, and nothing if one key is not", async () => {
    const roles = { app: ["readwrite:/app/", "readwrite:/zoo/", "read:/shared/"] };
    await root.import({
      keys: { "/between": "1" },
      roles,
      users: { app: { password: "p", roles: ["app"] } },
    });
    const app = as("app:p");
    const own = [...entries("/app/", 200), ...entries("/zoo/", 200)];

    await app.refuses([...own, ...entries("/shared/", 1)], "", /may not write the key \/shared\/00000/, root);
    await app.refuses([...own, ...entries("/hidden/", 1)], "", /may not read the key \/hidden\/00000/, root);
    await app.refuses({ keys: own, roles: { app: ["readwrite:"] } }, "", /requires the role root/, root);

    const planned = await app.try("import - --dry-run", { input: inputOf(entries("/shared/", 1)) });
    assert.match(planned.out + planned.err, /^\+ key \/shared\/00000\n.*may not write/s);

    assert.match(await app.import(own, "--prune /app/"), /400 created/);
    assert.match(await app.import(own), /400 unchanged/);
    assert.deepEqual(JSON.parse(await app.run("export /zoo/")), own.slice(200));
    assert.deepEqual(await app.try("export").then(({ status, out }) => [status, out]), [1, ""]);
  });

  it("have the same grants as `user add --grant`", async () => {
    await root.run("user add viewer:p --grant read:/config/");
    await root.run("user add editor:p --grant /config/");
    const { roles } = JSON.parse(await root.run("export --auth /nothing/"));
    assert.deepEqual([roles.viewer, roles.editor], [["read:/config/"], ["readwrite:/config/"]]);

    await root.run("user add edge:p --grant /own,1/ --grant read:/a/ --grant write:/a/ --grant-key read:/k");
    assert.deepEqual(JSON.parse(await root.run("export --auth /nothing/")).roles.edge, [
      "readwrite:/a/",
      { access: "read", key: "/k" },
      "readwrite:/own,1/",
    ]);
    assert.match((await root.try("user add all:p --grant read:")).err, /expected a prefix after "read:"/);
  });
});
