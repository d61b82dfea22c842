/** The dialog for creating a key, optionally with a lease. */

import { leaseIdOf } from "../../client/api/arguments.ts";
import { leaseLeases, leaseRevoke } from "../../client/methods/lease.ts";
import { leaseText } from "../../client/text.ts";
import { call } from "../api.ts";
import { fromText, parseKey, toUrl } from "../bytes.ts";
import { checkBeforeSaving } from "../check-value.ts";
import { showDialog } from "../dom.ts";
import { valueField } from "../editor/value-field.ts";
import { grantLease } from "../leases.ts";
import { isResponseLost } from "../outcome.ts";
import { saveValue } from "./save-value.ts";

/** Maximum number of existing leases offered. */
const leasesMax = 100;
const [none, another] = ["none", "new lease"];

/** `dir` is the initial content of the key field. */
export async function newKey(dir: string, onDone: () => void): Promise<void> {
  const [leases, editor] = await Promise.all([existingLeases(), valueField()]);
  const truncation =
    leases.length > leasesMax ? ` Only ${leasesMax} of ${leases.length} leases are listed.` : "";
  await showDialog({
    title: "New key",
    fields: [
      { name: "key", label: "Key", value: dir, required: true },
      editor,
      {
        name: "lease",
        label: "Lease",
        choices: [none, another, ...leases.slice(0, leasesMax)],
        hint: `The key is deleted when its lease expires.${truncation}`,
      },
      { name: "seconds", label: "TTL of the new lease in seconds", type: "number", value: "60" },
    ],
    button: "Put",
    submit: async ({ key: typed = "", value = "", lease = none, seconds = "" }) => {
      const key = parseKey(typed);
      await checkBeforeSaving(key, value);
      // Without a choice, a key that is overwritten keeps its lease.
      await withLease(lease, seconds, (id) =>
        saveValue(key, fromText(value), undefined, (stored) => id || (stored?.lease ?? 0n)),
      );
      location.hash = `#/keys/${toUrl(key)}`;
      onDone();
    },
  });
}

/**
 * Returns lease IDs in hexadecimal. The list is empty without a leader, in which case the key cannot be
 * created anyway.
 */
async function existingLeases(): Promise<string[]> {
  const { leases } = await call(leaseLeases, {}).catch(() => ({ leases: [] }));
  return leases.map(({ ID }) => leaseText(ID));
}

/** Calls `put` with the chosen lease's ID. A newly granted lease is revoked if `put` fails. */
async function withLease(lease: string, seconds: string, put: (id: bigint) => Promise<void>): Promise<void> {
  if (lease === none) return put(0n);
  if (lease !== another) return put(leaseIdOf(lease));
  const ID = await grantLease(seconds);
  try {
    await put(ID);
  } catch (error) {
    // Revoking the lease would delete the key if the put was applied after all.
    const mayBeApplied = error instanceof Error && isResponseLost(error.cause);
    if (!mayBeApplied) await call(leaseRevoke, { ID }).catch(() => {});
    throw error;
  }
}
