/** A new key, with a lease if somebody wants one. */
import { call } from "../api.ts";
import { fromText, parseKey, toUrl } from "../bytes.ts";
import { checkBeforeSaving } from "../check-value.ts";
import { ask, notify } from "../dom.ts";
import { putIfUnchanged } from "../store.ts";

/** Leases to choose from. */
const leasesMax = 100;
const [none, another] = ["none", "a new one"];

/** `dir` is where the name begins. */
export async function newKey(dir: string, onDone: () => void): Promise<void> {
  const leases = await existingLeases();
  await ask({
    title: "New key",
    fields: [
      { name: "key", label: "Key", value: dir, required: true },
      { name: "value", label: "Value", type: "textarea" },
      {
        name: "lease",
        label: "Lease",
        choices: [none, another, ...leases],
        hint: "The key goes when its lease ends.",
      },
      { name: "seconds", label: "Seconds that a new lease lives", type: "number", value: "60" },
    ],
    button: "Put",
    submit: async ({ key: typed = "", value = "", lease = none, seconds = "" }) => {
      const key = parseKey(typed);
      await checkBeforeSaving(key, value);
      await withLease(lease, seconds, (id) => putIfUnchanged(key, fromText(value), 0, { lease: id }));
      notify("Saved.");
      location.hash = `#/keys/${toUrl(key)}`;
      onDone();
    },
  });
}

/** In hexadecimal, as everywhere. Without a leader there are none to be had, and a new key cannot be put either. */
async function existingLeases(): Promise<string[]> {
  const { leases = [] } = await call<{ leases?: { ID: string }[] }>("Lease/LeaseLeases").catch(() => ({
    leases: [],
  }));
  return leases.slice(0, leasesMax).map(({ ID }) => BigInt(ID).toString(16));
}

/** A lease that was granted for nothing is taken back. */
async function withLease(lease: string, seconds: string, put: (id: string) => Promise<void>): Promise<void> {
  if (lease === none) return put("0");
  if (lease !== another) return put(String(BigInt(`0x${lease}`)));
  if (!/^[1-9]\d*$/.test(seconds)) throw new Error("a lease lives for a whole number of seconds, at least 1");
  const { ID } = await call<{ ID: string }>("Lease/LeaseGrant", { TTL: seconds });
  try {
    await put(ID);
  } catch (error) {
    await call("Lease/LeaseRevoke", { ID }).catch(() => {});
    throw error;
  }
}
