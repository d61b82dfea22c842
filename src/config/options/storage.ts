/** Storage options, an etclite extension. */
import { choice, integer, type OptionTable } from "../option.ts";

export const storageOptions = {
  storageBackend: choice("storage-backend", ["sqlite", "memory"], {
    default: "sqlite",
    isExtension: true,
    help: "Storage backend: 'sqlite', or 'memory', which loses all data on restart.",
  }),
  storageCacheBytes: integer("storage-cache-bytes", "uint", {
    default: 8_388_608,
    isExtension: true,
    help: "Maximum size in bytes of SQLite's page cache, capped at 1/64 of the host's memory.",
  }),
  storageOverlayBytes: integer("storage-overlay-bytes", "uint", {
    default: 33_554_432,
    isExtension: true,
    help: "Maximum bytes of changes in the WAL that are buffered for the backend, capped at 1/16 of host memory. At the limit, writes wait.",
  }),
} satisfies OptionTable;
