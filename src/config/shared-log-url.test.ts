import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { redactArgs } from "./redact.ts";
import { parseSharedLogUrl } from "./shared-log-url.ts";
import { load, loadInvalid, loadInvalidYaml, loadValid } from "./testing/load.ts";

const flag = "--shared-log=postgres://db/etcd";
const defaultSession = { channelBinding: "disable", connectTimeoutMs: 0, applicationName: "", options: "" };

describe("--shared-log", () => {
  it("defaults to port 5432, the schema etclite and verified TLS", () => {
    assert.deepEqual(parseSharedLogUrl("postgres://db/etcd"), {
      user: "",
      password: "",
      hosts: [{ host: "db", port: 5432 }],
      database: "etcd",
      schema: "etclite",
      sslMode: "verify-full",
      caFile: "",
      certFile: "",
      keyFile: "",
      ...defaultSession,
    });
  });

  it("takes several hosts, IPv6 literals and percent-encoding", () => {
    const query = "schema=a-b&sslmode=require&sslrootcert=/c%20a+.pem&sslcert=c&sslkey=k";
    assert.deepEqual(parseSharedLogUrl(`postgresql://u%3A:p%2F:@,@a:1,[::1],[fe80::1]:2/d%C3%A9?${query}`), {
      user: "u:",
      password: "p/:@,",
      hosts: [
        { host: "a", port: 1 },
        { host: "::1", port: 5432 },
        { host: "fe80::1", port: 2 },
      ],
      database: "dé",
      schema: "a-b",
      sslMode: "verify-ca",
      caFile: "/c a+.pem",
      certFile: "c",
      keyFile: "k",
      ...defaultSession,
    });
  });

  it("takes the parameters that providers put in their URLs", () => {
    const query =
      "channel_binding=require&target_session_attrs=read-write&connect_timeout=10&application_name=a%20b" +
      "&options=endpoint%3Dep-1&keepalives=1&pgbouncer=true";
    assert.deepEqual(parseSharedLogUrl(`postgres://db/etcd?${query}`), {
      ...parseSharedLogUrl("postgres://db/etcd"),
      channelBinding: "require",
      connectTimeoutMs: 10_000,
      applicationName: "a b",
      options: "endpoint=ep-1",
    });
  });

  it("takes the directory of a Unix socket in both of libpq's forms", () => {
    for (const url of ["postgres://u@%2Frun%2Fpg:7/d", "postgres://u@:7/d?host=/run/pg"]) {
      assert.deepEqual(parseSharedLogUrl(url).hosts, [{ host: "/run/pg", port: 7 }]);
    }
  });

  it("explains what is wrong with a URL", async () => {
    const cases: readonly (readonly [string, RegExp])[] = [
      ["mysql://db/etcd", /expected a URL of the form postgres:/],
      ["postgres://db", /the database is missing/],
      ["postgres:///etcd", /the host must be NAME/],
      ["postgres://a,::1/etcd", /host 2 must be NAME/],
      ["postgres://db:65536/etcd", /between 1 and 65535/],
      ["postgres://u:%zz@db/etcd", /the password has invalid percent-encoding/],
      ["postgres://db/et%00cd", /the database has invalid percent-encoding/],
      ["postgres://db/etcd?shema=a", /unknown parameter "shema" \(supported: schema,/],
      ["postgres://db/etcd?schema=a&schema=b", /given twice/],
      ["postgres://db/etcd?schema=a%22b", /schema must be 1 to 55/],
      ["postgres://db/etcd?host=/run", /without another host/],
      ["postgres://db/etcd?sslmode=prefer", /prefer lets an attacker .* one of: disable, require/],
      ["postgres://db/etcd?sslmode=verify-ca", /set sslrootcert/],
      ["postgres://db/etcd?target_session_attrs=standby", /must be one of: any, read-write/],
      ["postgres://db/etcd?channel_binding=yes", /must be one of: disable, prefer, require/],
      ["postgres://db/etcd?connect_timeout=5s", /connect_timeout must be/],
      ["postgres://db/etcd?sslcert=c", /must be given together/],
      ["postgres://db/etcd?sslmode=disable&sslrootcert=c", /cannot be combined with sslmode=disable/],
    ];
    for (const [url, expected] of cases) {
      assert.match((await loadInvalid({ args: ["--shared-log", url] })).error, expected, url);
    }
    assert.match((await loadInvalidYaml("shared-log: s3://a/b")).error, /^c\.yml:1:\d+: .*expected a URL/);
  });

  it("rejects the flags that it contradicts", async () => {
    for (const other of [
      "--initial-cluster-state=auto",
      "--discovery-endpoints=a:1",
      "--discovery-srv=example.com",
      "--force-new-cluster",
      "--wal-dir=wal",
    ]) {
      const expected = new RegExp(`^${other.split("=")[0]}( auto)? cannot be combined with --shared-log: `);
      assert.match((await loadInvalid({ args: [flag, other] })).error, expected);
    }
    const file = "--shared-log-password-file=p";
    assert.match((await loadInvalid({ args: [file] })).error, /needs --shared-log/);
    const both = await loadInvalid({ args: [file, "--shared-log=postgres://u:p@db/etcd"] });
    assert.match(both.error, /already contains a password/);
  });

  it("accepts the flags of a static cluster", async () => {
    const others = ["--name=a", "--initial-cluster=b=http://b:1", "--initial-cluster-state=existing"];
    assert.equal((await loadValid({ args: [flag, ...others] })).config.sharedLog, "postgres://db/etcd");
  });

  it("never displays the password, even of an invalid URL", async () => {
    const passwords = [
      "SECRET",
      "SECRET,SECRET",
      "SECRET@SECRET",
      "SECRET/SECRET",
      "SECRET?SECRET",
      "a SECRET",
    ];
    const urls = [
      ...passwords.map((password) => `postgres://u:${password}@db/etcd`),
      "postgres://db/etcd?password=SECRET&SECRET",
      "postgres://db:1/etcd?password=a@SECRET",
      "host=db password='a SECRET'",
    ];
    const malformed = [
      "u:SECRET@db/etcd",
      "pg://u:a,SECRET@db/etcd",
      "postgres://u:SECRET",
      "postgres://u:SECRET/etcd",
      "postgres://u:a?SECRET",
      "postgres://u:SECRET%40db/etcd",
      "postgres://db/etcd?pwd=SECRET",
      "Server=db;Password=SECRET",
      "SECRET",
    ];
    for (const url of [...urls, ...malformed]) {
      const commands = [[`--shared-log=${url}`], ["--shared-log", url]];
      if (urls.includes(url)) commands.push([`--sharedlog=${url}`], [url], [`---shared-log=${url}`]);
      const results = await Promise.all([
        ...commands.map((args) => load({ args })),
        load({ env: { ETCD_SHARED_LOG: url } }),
        load({ args: ["--config-file=c"], files: { c: `shared-log: "${url}"` } }),
      ]);
      const displayed = results.map((result) => ({ ...result, config: undefined }));
      assert.doesNotMatch(JSON.stringify([displayed, commands.map(redactArgs)]), /SECRET/, url);
    }
    assert.deepEqual(
      redactArgs(["--shared-log", "postgres://u:p@a:1/d", "--shared-log=postgres://u@a:1/d"]),
      ["--shared-log", "postgres://...@a:1/d", "--shared-log=postgres://...@a:1/d"],
    );
  });
});
