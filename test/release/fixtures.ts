/** The data that released versions have written. test/fixtures has one directory per version. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { extract } from "tar";
import { repository } from "../framework/paths.ts";
import type { Released } from "../framework/released.ts";
import type { Login, TestClient } from "../framework/test-client.ts";
import { agreedState, currentKeys } from "./state.ts";

/** The key of the pair's record on its hub. */
export const witnessKey = "/witness/record";

/** The responses of the server that wrote a fixture, as state.ts captures them. */
export interface Recorded {
  readonly revision: number;
  /** Root is first. Missing without authentication. */
  readonly logins: readonly Login[];
  readonly members: { readonly members: readonly { name: string; clientURLs: readonly string[] }[] };
  readonly [name: string]: unknown;
}

/** Where a host from `init` was set up. Its settings and its token contain both. */
export interface RecordedHost {
  readonly dir: string;
  readonly port: number;
}

export interface RecordedEmbedded {
  /** A Unix time just after the last write. */
  readonly writtenAtMs: number;
  /** All keys, except for `brief`, which expires within seconds. */
  readonly keys: readonly { key: string; value: string; modRevision: number }[];
}

/** The TTL of the embedded store's key `daily`. */
export const dailyTtlSeconds = 86_400;

export const fixturesOf = (version: Released): string => join(repository, "test", "fixtures", version);

/** Resolves with a new directory in `parent` that has the contents of an archive. */
export async function unpackFixture(version: Released, name: string, parent: string): Promise<string> {
  const dir = mkdtempSync(join(parent, `${name}-`));
  await extract({ file: join(fixturesOf(version), `${name}.tar.gz`), cwd: dir });
  return dir;
}

export const recordedIn = <Content = Recorded>(version: Released, name: string): Content =>
  JSON.parse(readFileSync(join(fixturesOf(version), `${name}.json`), "utf8"));

export const pick = (state: Readonly<Record<string, unknown>>, names: readonly string[]): object =>
  Object.fromEntries(names.map((name) => [name, state[name]]));

/** Compares what a restore keeps although it bumps the revision: the latest keys, leases, users and roles. */
export async function assertRestored(client: TestClient, expected: Recorded): Promise<void> {
  for (const login of expected.logins.toReversed()) await client.login(login);

  const found = { keys: await currentKeys(client), ...(await agreedState(client)) };
  assert.deepEqual(found, pick(expected, Object.keys(found)));
}
