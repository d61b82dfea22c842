/**
 * Measures the overhead of `--backup-to` on a busy server: CPU time per put, relative to a server without
 * backups.
 */
import { join } from "node:path";
import type { ServerProcess } from "../test/support/server-process.ts";
import { type Context, withServer } from "./context.ts";
import { requestsPerSecond } from "./throughput.ts";

const ratio = {
  title: "CPU time per put, with backups relative to without, 10 x 100",
  unit: "times",
  digits: 3,
  goal: { max: 1.05 },
};

const load = { connections: 10, streams: 100 };
/** Batches are short so that fluctuations in host load affect both servers equally. */
const putsPerBatch = 30_000;
const batches = 60;
/** Enough for the JIT to compile the hot paths and for the first snapshot to be backed up. */
const warmupPuts = 600_000;

export async function backup(context: Context): Promise<void> {
  const etclite = context.subjects.at(-1)!;
  const dir = join(context.dir, "backup");
  await withServer(context, etclite, (plain) =>
    withServer(
      { ...context, dir },
      etclite,
      async (backedUp) => {
        const put = (server: ServerProcess, puts: number) => requestsPerSecond.puts(server, dir, puts, load);
        for (const server of [plain, backedUp]) await put(server, Math.round(warmupPuts * context.scale));
        for (let round = 0; round < context.rounds; round++) {
          const before = [plain, backedUp].map((server) => server.cpuSeconds());
          for (let batch = 0; batch < batches * context.scale; batch++) {
            for (const server of batch % 2 === 0 ? [plain, backedUp] : [backedUp, plain]) {
              await put(server, putsPerBatch);
            }
          }
          const [without, withBackup] = [plain, backedUp].map(
            (server, at) => server.cpuSeconds() - before[at]!,
          );
          context.results.add(ratio, "etclite", withBackup! / without!);
        }
      },
      ["--backup-to", join(dir, "kept")],
    ),
  );
}
