/** Mistakes in the configuration or the database: each has a clear error, and changes nothing. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { type LogStore, LogStoreError } from "../../../src/replication/shared-log/log-store.ts";
import { TestCa } from "../../../src/transport/testing/test-ca.ts";
import {
  appendTo,
  createTestLog,
  firstIndexes,
  isTransient,
  positionAt,
  readFrom,
  testClusterId,
  testRecord,
  testSnapshot,
} from "../../framework/log-store-contract.ts";
import { freePort } from "../../framework/ports.ts";
import {
  owner,
  ownerPassword,
  PostgresServer,
  postgresUrl,
  startPgBouncer,
} from "../../framework/postgres.ts";
import { PostgresLink } from "../../framework/postgres-link.ts";
import type { Report } from "../../framework/report.ts";
import type { Part } from "./part.ts";
import { newSchema, openStore } from "./stores.ts";

async function withStore<T>(
  url: string,
  passwordFile: string,
  body: (store: LogStore) => Promise<T>,
): Promise<T> {
  const store = await openStore(url, { passwordFile });
  return body(store).finally(() => store.close());
}

const works = (url: string, passwordFile = "") => withStore(url, passwordFile, createTestLog);

/** Asserts that both calls with which a member starts fail permanently. */
const refused = (url: string, passwordFile: string, expected: RegExp) =>
  withStore(url, passwordFile, async (store) => {
    for (const call of [() => store.inspect(), () => store.create(testClusterId, testRecord(1))]) {
      await assert.rejects(call(), (cause) => {
        assert.ok(cause instanceof LogStoreError && cause.isPermanent, `not permanent: ${cause}`);
        assert.match(cause.message, expected);
        assert.ok(cause.message.startsWith(`${store.displayName}: `), cause.message);
        assert.doesNotMatch(cause.message, /WRONG|w@rd/);
        return true;
      });
    }
  });

const asUser = (url: string, user: string): string => url.replace(`//${owner}@`, `//${user}@`);

type WriteFile = (name: string, text: string) => string;

async function checkLogins(report: Report, server: PostgresServer, write: WriteFile): Promise<void> {
  const { passwordFile } = server;
  await report.check("a wrong or missing password", async () => {
    await refused(
      server.url(),
      write("wrong", "WRONG"),
      /password authentication failed .* check the user and/,
    );
    await refused(asUser(server.url(), `${owner}:WRONG`), "", /password authentication failed/);
    await refused(server.url(), "", /requires a password; set --shared-log-password-file/);
    await refused(
      server.url(),
      `${passwordFile}.gone`,
      /cannot read --shared-log-password-file .*no such file/,
    );
    await works(asUser(server.url({ schema: newSchema() }), `${owner}:${encodeURIComponent(ownerPassword)}`));
  });
  await report.check("the password file is read for each connection", () =>
    withStore(server.url(), write("rotated", "WRONG"), async (store) => {
      await assert.rejects(store.inspect());
      write("rotated", `${ownerPassword}\r\n`);
      assert.equal(await store.inspect(), undefined);
    }),
  );
  await report.check("an unknown database", () =>
    refused(
      server.url().replace(`/${owner}?`, "/other?"),
      passwordFile,
      /"other" does not exist .* create the database/,
    ),
  );
  await report.check("a Unix socket needs no TLS", () =>
    works(`postgres://${owner}@:${server.port}/${owner}?host=${server.dir}&schema=${newSchema()}`),
  );
  await report.check("an error is transient while another host may recover", async () => {
    const url = postgresUrl([server, { port: await freePort() }], { sslrootcert: server.caFile });
    await withStore(url, "", (store) => assert.rejects(store.inspect(), isTransient));
  });
  await report.check("PgBouncer's errors", async () => {
    const url = postgresUrl([await startPgBouncer(server)]);
    await refused(url, write("wrong", "WRONG"), /authentication failed/);
    await refused(url.replace(`/${owner}?`, "/other?"), passwordFile, /no such database/);
  });
}

async function checkTls(report: Report, server: PostgresServer, write: WriteFile): Promise<void> {
  const { passwordFile } = server;
  const stranger = await TestCa.create("stranger");
  const byName = (url: string) => url.replace("127.0.0.1", "localhost");
  await report.check("the server's certificate is verified by default", async () => {
    const unverified = /failed to verify certificate.* set sslrootcert/;
    await refused(`postgres://${owner}@127.0.0.1:${server.port}/${owner}`, passwordFile, unverified);
    const sslrootcert = write("stranger.crt", stranger.cert);
    for (const sslmode of ["verify-full", "verify-ca", "require"]) {
      await refused(server.url({ sslmode, sslrootcert }), passwordFile, unverified);
    }
    await refused(byName(server.url()), passwordFile, /failed to verify certificate.*localhost/);
    await refused(server.url({ sslrootcert: "gone" }), passwordFile, /cannot read sslrootcert gone/);
  });
  await report.check("verify-ca ignores the host name, and require the certificate", async () => {
    await works(byName(server.url({ schema: newSchema(), sslmode: "verify-ca" })), passwordFile);
    await works(postgresUrl([server], { schema: newSchema(), sslmode: "require" }), passwordFile);
    await refused(postgresUrl([server]), passwordFile, /no pg_hba.conf entry/);
  });
  await report.check("a client certificate", async () => {
    await server.sql(`CREATE ROLE certified LOGIN IN ROLE ${owner}`);
    const urlWith = async (ca: TestCa) => {
      const { cert, key } = await ca.issue({ commonName: "certified" });
      const files = { sslcert: write("client.crt", cert), sslkey: write("client.key", key) };
      return asUser(server.url({ schema: newSchema(), ...files }), "certified");
    };
    await works(await urlWith(server.ca!));
    await refused(asUser(server.url(), "certified"), "", /requires a valid client certificate/);
    // The server may reset the connection before its alert is read, which looks like an outage.
    await withStore(await urlWith(stranger), "", (store) => assert.rejects(store.inspect(), LogStoreError));
    const url = await urlWith(server.ca!);
    write("client.key", "not a key");
    await refused(url, "", /cannot use sslrootcert, sslcert or sslkey/);
  });
}

async function checkParameters(report: Report, server: PostgresServer): Promise<void> {
  const { passwordFile } = server;
  await report.check("a provider's parameters reach the server", async () => {
    const url = server.url({
      schema: newSchema(),
      channel_binding: "require",
      target_session_attrs: "read-write",
      application_name: "mine",
    });
    await withStore(`${url}&options=-c%20lock_timeout%3D1`, passwordFile, async (store) => {
      await createTestLog(store);
      assert.equal(
        (await server.sql("SELECT FROM pg_stat_activity WHERE application_name = 'mine'")).length,
        1,
      );
      const holder = await server.connect();
      await holder.query(`BEGIN; LOCK ${new URL(url).searchParams.get("schema")}.log`);
      await assert.rejects(readFrom(store, 1), /lock timeout/).finally(() => holder.end());
    });
  });
  await report.check("channel_binding=require rejects every other way to log in", async () => {
    await server.sql(`CREATE ROLE plain LOGIN PASSWORD '${ownerPassword}' IN ROLE ${owner}`);
    const url = server.url({ schema: newSchema(), channel_binding: "require" });
    for (const user of ["plain", "postgres"]) await refused(asUser(url, user), passwordFile, /SHA-256-PLUS/);
    const unencrypted = postgresUrl([await startPgBouncer(server)], { channel_binding: "require" });
    await refused(unencrypted, passwordFile, /SHA-256-PLUS/);
    await works(asUser(url.replace("=require", "=prefer"), "plain"), passwordFile);
  });
  await report.check("connect_timeout limits the wait for a host", async () => {
    const link = await PostgresLink.open(server);
    link.cut();
    const inspecting = withStore(postgresUrl([link], { connect_timeout: "1" }), "", (store) =>
      store.inspect(),
    );
    await assert.rejects(inspecting, /no response within 1000 ms/).finally(() => link.close());
  });
}

async function checkSchemas(report: Report, server: PostgresServer): Promise<void> {
  const catalog = () =>
    server.sql("SELECT (SELECT count(*) FROM pg_class) a, (SELECT count(*) FROM pg_namespace) b");
  const unusable = async (url: string, expected: RegExp) => {
    const before = await catalog();
    await refused(url, "", expected);
    assert.deepEqual(await catalog(), before);
  };
  await server.sql("CREATE ROLE guest LOGIN");
  await report.check("a server without TLS", () =>
    unusable(server.url({ sslmode: "require" }), /does not support TLS; .* sslmode=disable/),
  );
  await report.check("the suggested GRANT lets a user create a log in an empty schema", async () => {
    const url = asUser(server.url({ schema: "given" }), "guest");
    await unusable(
      url,
      /CREATE SCHEMA "given" AUTHORIZATION guest, or GRANT CREATE ON DATABASE etclite TO guest/,
    );
    await server.sql("CREATE SCHEMA given");
    await unusable(url, /GRANT USAGE, CREATE ON SCHEMA "given" TO guest/);
    await server.sql('GRANT USAGE, CREATE ON SCHEMA "given" TO guest');
    await works(url);
  });
  await report.check("the suggested GRANTs let a user read another user's log", async () => {
    await works(server.url({ schema: "shared" }));
    const url = asUser(server.url({ schema: "shared" }), "guest");
    for (const grant of ["USAGE ON", "SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN"]) {
      const statement = `GRANT ${grant} SCHEMA "shared" TO guest`;
      await unusable(url, new RegExp(statement));
      await server.sql(statement);
    }
    assert.deepEqual(await withStore(url, "", (store) => firstIndexes(store, 13)), [11]);
  });
  await report.check("a schema with foreign tables", async () => {
    await server.sql(
      `SET ROLE ${owner}; CREATE SCHEMA app; CREATE TABLE app.cluster (id int); CREATE TABLE app.kine ()`,
    );
    await unusable(
      server.url({ schema: "app" }),
      /has other tables \(cluster, kine\); choose an empty schema/,
    );
  });
  await report.check("a newer format", async () => {
    await works(server.url({ schema: "newer" }));
    await server.sql("UPDATE newer.cluster SET format = 3; DROP TABLE newer.part");
    await unusable(
      server.url({ schema: "newer" }),
      /has format 3, .* use the version of etclite that wrote it/,
    );
  });
  await report.check("a log that was damaged by hand", async () => {
    const url = server.url({ schema: "damaged" });
    await withStore(url, "", async (store) => {
      await createTestLog(store);
      await server.sql("DELETE FROM damaged.log WHERE first_index = 5");
      assert.deepEqual(await firstIndexes(store, 1), [1, 2]);
      await assert.rejects(readFrom(store, 5), { isPermanent: true, message: /entry 5 is missing/ });
      await server.sql("DROP TABLE damaged.log");
      await assert.rejects(readFrom(store, 1), { isPermanent: true, message: /tables do not exist/ });
    });
    await withStore(url, "", (store) => assert.rejects(store.inspect(), /the table log is missing/));
  });
}

/** Changes after which a table no longer rejects a duplicate at once, or loses its rows in a crash. */
const weakenings = [
  ["log", "DROP CONSTRAINT log_pkey"],
  ["log", "DROP CONSTRAINT log_pkey, ADD PRIMARY KEY (first_index, term)"],
  ["log", "DROP CONSTRAINT log_pkey, ADD PRIMARY KEY (first_index) DEFERRABLE"],
  ["log", "SET UNLOGGED"],
  ["cluster", "DROP CONSTRAINT cluster_pkey"],
  ["part", "DROP CONSTRAINT part_pkey"],
  ["snapshot", "DROP CONSTRAINT snapshot_pkey"],
] as const;

async function checkKeys(report: Report, server: PostgresServer): Promise<void> {
  for (const [table, change] of weakenings) {
    await report.check(`ALTER TABLE ${table} ${change}`, async () => {
      const schema = newSchema();
      await withStore(server.url({ schema }), "", async (store) => {
        await createTestLog(store);
        const next = testRecord((await readFrom(store, 1)).end.index + 1);
        await server.sql(`ALTER TABLE ${schema}.${table} ${change}`);
        // The connection is still open, so only the statement itself can notice.
        if (change.includes("log_pkey")) await assert.rejects(appendTo(store, next), LogStoreError);
        if (/part|snapshot/.test(table)) await assert.rejects(store.putSnapshot(testSnapshot(positionAt(1))));
        await assert.rejects(store.inspect(), new RegExp(`the table ${table} .* lacks PRIMARY KEY`));
      });
    });
  }
}

async function checkOtherProtocol(): Promise<void> {
  const port = await freePort();
  const web = createServer((socket) =>
    socket.on("error", () => {}).once("data", () => socket.end("HTTP/1.1 400\r\n\r\n")),
  );
  await new Promise<void>((resolve) => web.listen(port, "127.0.0.1", resolve));
  await refused(postgresUrl([{ port }], { sslmode: "require" }), "", /check the port/).finally(() =>
    web.close(),
  );
}

export const storeErrors: Part = async ({ report, dir }) => {
  const write: WriteFile = (name, text) => {
    writeFileSync(join(dir, name), text);
    return join(dir, name);
  };
  const secure = await PostgresServer.start({
    tls: true,
    hba: ["hostssl all certified all cert", "hostssl all plain all password"],
  });
  await checkLogins(report, secure, write);
  await checkTls(report, secure, write);
  const plain = await PostgresServer.start();
  await checkSchemas(report, plain);
  await checkKeys(report, plain);
  await checkParameters(report, secure);
  await report.check("a server that is not PostgreSQL", checkOtherProtocol);
};
