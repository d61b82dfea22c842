/** A witness in one key of an etcd or etclite. */

import { Client } from "../../client/client.ts";
import { deleteRange, range, txn } from "../../client/methods/kv.ts";
import { Compare_CompareResult, Compare_CompareTarget } from "../../codec/gen/services.ts";
import { type Config, ConfigError, options } from "../../config/config.ts";
import type { WitnessUrl } from "../../config/witness-url.ts";
import { secretIn } from "../../lib/user-files.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { readPem, readText } from "../../runtime/files/read-user-file.ts";
import type { Connect } from "./on-demand-store.ts";

/** @throws ConfigError if a file cannot be read. Sends no request. */
export async function etcdConnector(config: Config, url: WitnessUrl): Promise<Connect> {
  await readCredentials(config);
  const key = encodeUtf8(url.key);
  return async (signal) => {
    // Returning true fails a call as soon as no endpoint is left, with the cause instead of a timeout.
    const client = new Client({
      endpoints: url.hosts,
      onConnect: () => true,
      ...(await readCredentials(config)),
    });
    const request = (signal: AbortSignal) => ({
      signal,
      requireLeader: true,
      failsOver: url.hosts.length > 1,
    });
    await client.authenticate(request(signal)).catch((error) => {
      client.close();
      throw error;
    });
    return {
      async read(signal) {
        const { kvs, header } = await client.unary(range, { key }, request(signal));
        const [kv] = kvs;
        // Unlike a revision, the value still identifies the record after the server was restored from a
        // backup.
        const value = kv && Buffer.from(kv.value).toString("latin1");
        return value === undefined
          ? undefined
          : { value, version: value, storeId: header!.cluster_id.toString(16) };
      },
      async swap(version, value, signal) {
        const { VALUE, CREATE } = Compare_CompareTarget;
        const expected =
          version === undefined
            ? { target: CREATE, create_revision: 0n }
            : { target: VALUE, value: Buffer.from(version, "latin1") };
        const compare = [{ key, result: Compare_CompareResult.EQUAL, ...expected }];
        const success = [{ request_put: { key, value: encodeUtf8(value) } }];
        return (await client.unary(txn, { compare, success }, request(signal))).succeeded;
      },
      delete: async (signal) => void (await client.unary(deleteRange, { key }, request(signal))),
      close: () => client.close(),
    };
  };
}

async function readCredentials(config: Config) {
  const fields = ["witnessCacert", "witnessCert", "witnessKey", "witnessPasswordFile"] as const;
  const read = (field: (typeof fields)[number]) =>
    (field === "witnessPasswordFile" ? readText : readPem)(config[field]).catch((error: Error) => {
      throw new ConfigError(`cannot read --${options[field].flag}: ${error.message}`, { settings: [field] });
    });
  const [ca, cert, key, password] = await Promise.all(
    fields.map((field) => (config[field] === "" ? undefined : read(field))),
  );
  return {
    tls: { ...(ca !== undefined && { ca }), ...(cert !== undefined && { cert, key }) },
    user: { name: config.witnessUser, password: secretIn(password ?? "") },
  };
}
