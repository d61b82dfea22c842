/** Completes a bulk load and exits without closing the store. Argument: directory. */
import { HistoryBuilder } from "./history-builder.ts";
import { openLocally } from "./local-client.ts";

const store = await openLocally(process.argv[2]!, { isBulkLoad: true, sync: true });
await store.write({ ...new HistoryBuilder().put("a").memtable(), isImport: true });
await store.sync();
process.exit(0);
