/** `utl import` and `utl export`: convert a data directory from and to etcd's format. */

import { exportToEtcd } from "../../datadir/etcd/export-etcd.ts";
import { importEtcd } from "../../datadir/etcd/import-etcd.ts";
import { isEtcdMember, walDirIn } from "../../datadir/etcd-guard-file.ts";
import { memberDirOf } from "../../datadir/layout.ts";
import { stageMember } from "../../datadir/staging.ts";
import type { OnProgress } from "../../lib/progress-bar.ts";
import type { CommandCall } from "../flags/command.ts";
import { printResult } from "../flags/print-result.ts";
import { ExitCode, failWith } from "./exit-codes.ts";
import { loggerTo } from "./log-lines.ts";

export async function importCommand(call: CommandCall, onProgress: OnProgress): Promise<number> {
  const { flags, args, output } = call;
  const [from, dataDir] = [flags.string("from-etcd"), flags.string("data-dir")];
  if (from === "" || dataDir === "" || args.length > 0) {
    return failWith(
      output,
      ExitCode.badArguments,
      "import requires --from-etcd and --data-dir, and no arguments",
    );
  }
  const [fromWal, walDir] = [flags.string("from-wal-dir"), flags.string("wal-dir")];
  try {
    const member = memberDirOf(from);
    if (!(await isEtcdMember(member)))
      throw new Error(`${from} is not an etcd data directory: no database in member/snap/db`);
    await stageMember({ dataDir, walDir: walDir || undefined }, "import", async (staged) => {
      await staged.prepareWal();
      await importEtcd({ member, wal: fromWal || walDirIn(member) }, staged, loggerTo(output), onProgress);
    });
    printResult(call, { dataDir }, []);
    return ExitCode.success;
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}

export async function exportCommand(call: CommandCall, onProgress: OnProgress): Promise<number> {
  const { flags, args, output } = call;
  const [to, dataDir, walDir] = [flags.string("to-etcd"), flags.string("data-dir"), flags.string("wal-dir")];
  if (to === "" || dataDir === "" || args.length > 0) {
    return failWith(
      output,
      ExitCode.badArguments,
      "export requires --to-etcd and --data-dir, and no arguments",
    );
  }
  try {
    await exportToEtcd({ dataDir, walDir: walDir || undefined, to, onProgress }, loggerTo(output));
    printResult(call, { dataDir: to }, []);
    return ExitCode.success;
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}
