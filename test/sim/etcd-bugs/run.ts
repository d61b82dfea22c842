/**
 * `npm run suite -- sim --bugs`: searches for each of etcd's bugs from seed 1, and prints the table for
 * test/sim/etcd-bugs/RESULTS.md.
 */
import { etcdBugs } from "./all.ts";
import { type EtcdBug, type Found, find } from "./etcd-bug.ts";
import { tableOf } from "./page.ts";

const triesMax = 200;

/** Returns false if a bug was missed or caused an unexpected failure. */
export async function findEtcdBugs(): Promise<boolean> {
  const results: { bug: EtcdBug; found: Found }[] = [];
  for (const bug of etcdBugs) {
    const found = await find(bug, 1, triesMax);
    const outcome = found ? `after ${found.tries}: ${found.message.split("\n")[0]}` : `not after ${triesMax}`;
    console.log(`${bug.issue} ${bug.name}\n  ${outcome}`);
    if (found && bug.found.test(found.message)) results.push({ bug, found });
    else console.log(`  FAIL: expected ${bug.found}`);
  }

  console.log(`\n${tableOf(results)}`);
  console.log(`found ${results.length} of ${etcdBugs.length}`);
  return results.length === etcdBugs.length;
}
