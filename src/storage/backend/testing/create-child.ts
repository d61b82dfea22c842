/**
 * Creates and syncs a store, and exits without closing it. Arguments: directory, and optionally "bulk load".
 */
import { HistoryBuilder } from "./history-builder.ts";
import { openLocally } from "./local-client.ts";

const isBulkLoad = process.argv[3] === "bulk load";
const store = await openLocally(process.argv[2]!, { isBulkLoad, sync: true });
await store.write({ ...new HistoryBuilder().put("a").memtable(), isImport: isBulkLoad });
await store.sync();
process.exit(0);
