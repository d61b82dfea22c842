/**
 * `npm run unused`: lists the files and exports that nothing imports, with knip, which is installed on first
 * use. Arguments are passed to knip: `--fix` removes the needless `export` keywords.
 */
import { spawnSync } from "node:child_process";
import { repository } from "../framework/paths.ts";
import { fetchBinary, node } from "../framework/runtimes.ts";

const knip = await fetchBinary({ name: "knip", version: "6.56.0" });
const args = [knip, "--config=test/tools/knip.jsonc", "--no-progress", ...process.argv.slice(2)];
const { status } = spawnSync(await fetchBinary(node), args, { cwd: repository, stdio: "inherit" });
process.exitCode = status ?? 1;
