/** The contract of `LogStore` on each kind of connection. */
import { logStoreContract } from "../../support/log-store-contract.ts";
import { PostgresServer, postgresUrl, startPgBouncer } from "../../support/postgres.ts";
import type { Report } from "../../support/report.ts";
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
