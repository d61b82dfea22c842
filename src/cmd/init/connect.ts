/** Connects the host commands to the cluster, as root. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Client, type ClientOptions } from "../../client/client.ts";
import * as admin from "../../client/methods/admin.ts";
import type { ClusterStateResponse } from "../../codec/gen/plain.ts";
import { tlsFrom } from "../etcdctl/connect.ts";

/** A member waits for its witness, and then for its peers. */
const checkTimeoutMs = 15_000;
const connectTimeoutMs = 5_000;

type RootTls = Pick<ClientOptions, "tls" | "loadTls">;

const tlsForRoot = (secretFile: string) =>
  tlsFrom({ secretFile, cert: "", key: "", cacert: "", serverName: "", isPlain: false, skipsVerify: false });

/** The client connects at its first request. The caller closes it. */
export async function connectAsRoot(secretFile: string, endpoints: readonly string[]): Promise<Client> {
  // An eviction must read the local member's state also without a quorum.
  return new Client({ endpoints, isOperator: true, ...(await tlsForRoot(secretFile)) });
}

/**
 * Returns the cluster's state as the member at `endpoint` sees it, or undefined if it does not respond. It
 * needs no quorum.
 */
export function stateAt(secretFile: string, endpoint: string): Promise<ClusterStateResponse | undefined> {
  return callAt(secretFile, endpoint, (client, options) => client.unary(admin.checkCluster, {}, options));
}

/** Returns the ID of the member at `endpoint`, or undefined if it does not respond. It waits for no peer. */
export async function memberIdAt(secretFile: string, endpoint: string): Promise<bigint | undefined> {
  const state = await callAt(secretFile, endpoint, (client, options) =>
    client.unary(admin.clusterState, { alone: true }, options),
  );
  return state?.header?.member_id;
}

/** Resolves with undefined if the call fails, and does so at the first connection that fails. */
async function callAt<Response>(
  secretFile: string,
  endpoint: string,
  call: (client: Client, options: { timeoutMs: number; signal: AbortSignal }) => Promise<Response>,
): Promise<Response | undefined> {
  const tls = await tlsForRoot(secretFile);
  const failed = new AbortController();
  const client = new Client({
    endpoints: [endpoint],
    ...tls,
    connectTimeoutMs,
    isOperator: true,
    onConnect: (_, error) => error && failed.abort(),
  });

  try {
    return await call(client, { timeoutMs: checkTimeoutMs, signal: failed.signal });
  } catch {
    return undefined;
  } finally {
    client.close();
  }
}

/**
 * Returns for each endpoint whether a member responds there that has the secret in `secretText`, or one from
 * a later routine rotation.
 */
export async function probeMembers(secretText: string, endpoints: readonly string[]): Promise<boolean[]> {
  const tls = await tlsFromText(secretText);
  // A member rejects the certificate of a retired secret, but still presents a chain to its CA.
  const anonymous = { tls: { ca: tls.tls!.ca! } };

  const probe = async (endpoint: string) => {
    const results = await Promise.all([tls, anonymous].map((one) => canConnect(one, endpoint)));
    return results.includes(true);
  };
  return Promise.all(endpoints.map(probe));
}

async function canConnect(tls: RootTls, endpoint: string): Promise<boolean> {
  const result = Promise.withResolvers<boolean>();
  const onConnect = (_: unknown, error: Error | undefined) => result.resolve(error === undefined);
  const client = new Client({ endpoints: [endpoint], ...tls, connectTimeoutMs, isOperator: true, onConnect });

  // The client connects only for a request, whose outcome does not matter.
  client
    .unary(admin.clusterState, { alone: true }, { timeoutMs: checkTimeoutMs })
    .catch(() => result.resolve(false));
  return result.promise.finally(() => client.close());
}

/** Certificates are issued only from a file, and a refusal must leave none on the host. */
async function tlsFromText(secretText: string): Promise<RootTls> {
  const dir = await mkdtemp(join(tmpdir(), "etclite-"));
  try {
    const secretFile = join(dir, "secret");
    await writeFile(secretFile, secretText, { mode: 0o600 });
    return await tlsForRoot(secretFile);
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
}
