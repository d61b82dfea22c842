/**
 * `npm run suite -- sim --bugs`: searches for each of etcd's bugs from seed 1, and writes the results to
 * test/sim/etcd-bugs/RESULTS.md.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { withTable } from "../../framework/markdown-table.ts";
import { repository } from "../../framework/paths.ts";
import { etcdBugs } from "./all.ts";
import { type EtcdBug, type Found, find } from "./etcd-bug.ts";
import { heading, tableOf } from "./page.ts";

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
  console.log(`found ${results.length} of ${etcdBugs.length}`);
  if (results.length < etcdBugs.length) return false;
  const page = join(repository, "test/sim/etcd-bugs/RESULTS.md");
  writeFileSync(page, withTable(readFileSync(page, "utf8"), tableOf(results), heading));
  return true;
}
