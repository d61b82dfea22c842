/** An npm registry on this machine, which has nothing but the package `etclite`. */
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { killOnExit, mustExec } from "../../support/exec.ts";
import { httpGet } from "../../support/http.ts";
import { repository } from "../../support/paths.ts";
import { freePort } from "../../support/ports.ts";
import { eventually } from "../../support/report.ts";
import { fetchProgram, node, verdaccio } from "../../support/runtimes.ts";

/** Starts one that ends with this process, and publishes the package there. Resolves to its URL. */
export async function startRegistry(dir: string): Promise<string> {
  const port = await freePort();
  const settings = {
    storage: join(dir, "registry"),
    packages: { etclite: { access: "$all", publish: "$all" } },
    log: { type: "stdout", level: "error" },
  };
  const file = join(dir, "registry.yml");
  writeFileSync(file, JSON.stringify(settings)); // JSON is YAML
  const program = [await fetchProgram(verdaccio), "--config", file, "--listen", `127.0.0.1:${port}`];
  killOnExit(spawn(await fetchProgram(node), program, { stdio: "ignore" }));
  const isUp = () =>
    httpGet(port, "/-/ping").then(
      ({ status }) => status === 200,
      () => false,
    );
  await eventually("the registry answers", isUp);
  const url = `http://127.0.0.1:${port}`;
  // npm does not publish without a name, whatever the registry asks for.
  const flags = ["--registry", url, `--//127.0.0.1:${port}/:_authToken=nobody`, "--loglevel=error"];
  await mustExec("npm", ["publish", ...flags], { cwd: repository, timeoutMs: 300_000 });
  return url;
}
