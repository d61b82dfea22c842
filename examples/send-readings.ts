/**
 * Sends a device's readings to a hub over a link that is often down, a page at a time. See README.md for how
 * to run it.
 */
import { type ConnectOptions, connect, op } from "etclite/client";
import { kv } from "etclite/methods";

/** A round sends, in key order, the readings that have changed since the previous round started. */
interface Progress {
  /** Every change up to this revision has been sent. */
  readonly sentRevision: number;
  /** Set during a round: the revision at its start, and the bytes of the key at which it continues. */
  readonly round?: { readonly revision: number; readonly nextKey: number[] };
}

/** A page is one transaction at the hub, which takes 128 keys and 1.5 MiB by default. */
const pageSize = 100n;
const progressKey = "examples/sent";

const encode = (text: string) => new TextEncoder().encode(text);
const firstKey = encode("examples/readings/");
/** "0" follows "/", so this ends the prefix. */
const rangeEnd = encode("examples/readings0");

const device = await connect({ connectTimeoutMs: Infinity });
const settings = await device.kv.getJson<ConnectOptions & { prefix: string }>("examples/hub");
if (settings === undefined) throw new Error("the key examples/hub must name the hub");

const { prefix, ...hubOptions } = settings;
const hub = (await connect({ ...hubOptions, connectTimeoutMs: Infinity })).namespace(prefix);

/** Returns whether the round has further pages. */
async function sendPage(): Promise<boolean> {
  const { sentRevision, round } = (await device.kv.getJson<Progress>(progressKey)) ?? { sentRevision: 0 };
  const { header, kvs, more } = await device.raw.unary(kv.range, {
    key: round ? Uint8Array.from(round.nextKey) : firstKey,
    range_end: rangeEnd,
    min_mod_revision: BigInt(sentRevision + 1),
    limit: pageSize,
  });
  if (kvs.length === 0 && round === undefined) return false;

  const puts = kvs.map(({ key, value }) => op.put(key, value));
  await hub.kv
    .txn()
    .then(...puts)
    .commit();

  // The progress is saved after the page, so a failure repeats a page and never skips one. It is stored with
  // the readings, so it still matches them after the device is restored or wiped.
  const revision = round?.revision ?? Number(header!.revision);
  const progress: Progress = more
    ? { sentRevision, round: { revision, nextKey: [...kvs.at(-1)!.key, 0] } }
    : { sentRevision: revision };
  await device.kv.putJson(progressKey, progress);

  console.log(`sent ${kvs.length} readings`);
  return more;
}

for (;;) {
  const hasMore = await sendPage().catch((error) => console.log(`trying again: ${error}`));
  if (!hasMore) await new Promise((resolve) => setTimeout(resolve, 1000));
}
