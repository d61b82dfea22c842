/** The contract of `LogStore` on each kind of connection. */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import {
  appendTo,
  createTestLog,
  isTransient,
  logStoreContract,
  readFrom,
  testRecord,
} from "../../framework/log-store-contract.ts";
import { PostgresServer, postgresUrl, startPgBouncer, startPgpool } from "../../framework/postgres.ts";
import { PostgresLink } from "../../framework/postgres-link.ts";
import type { Report } from "../../framework/report.ts";
import type { Part } from "./part.ts";
import { newSchema, openStore } from "./stores.ts";

async function runContract(
  report: Report,
  urlOf: (schema: string) => string,
  passwordFile = "",
): Promise<void> {
  for (const { name, run } of logStoreContract) {
    const url = urlOf(newSchema());
    await report.check(name, () => run(() => openStore(url, { passwordFile })));
  }
}

export const plainContract: Part = async ({ report }) => {
  const server = await PostgresServer.start();
  await runContract(report, (schema) => server.url({ schema }));
};

export const contractOverTls: Part = async ({ report }) => {
  const server = await PostgresServer.start({ tls: true });
  // The schema's name needs quoting in SQL.
  await runContract(report, (schema) => server.url({ schema: `A-${schema}` }), server.passwordFile);
};

export const contractThroughPgBouncer: Part = async ({ report }) => {
  const server = await PostgresServer.start();
  const bouncer = await startPgBouncer(server);
  await runContract(report, (schema) => postgresUrl([bouncer], { schema }), server.passwordFile);
};

export const contractThroughPgpool: Part = async ({ report }) => {
  const primary = await PostgresServer.start();
  const pgpool = await startPgpool(primary, await primary.addStandby({ synchronous: false }));
  await runContract(report, (schema) => postgresUrl([pgpool], { schema }));
  await report.check(
    "terminating a stuck transaction does not make Pgpool-II detach the primary",
    async () => {
      const link = await PostgresLink.open(pgpool);
      const open = (server: { port: number }) => openStore(postgresUrl([server]), { timeoutMs: 1_500 });
      const [stuck, successor] = [await open(link), await open(pgpool)];
      await createTestLog(stuck);
      link.inject("holdCommit");
      await assert.rejects(appendTo(stuck, testRecord(14)), isTransient);
      await eventually("a claim completes", () =>
        appendTo(successor, testRecord(14, 14, 2)).then(
          () => true,
          () => false,
        ),
      );
      assert.equal((await readFrom(successor, 14)).end.term, 2);
      link.close();
    },
  );
};
