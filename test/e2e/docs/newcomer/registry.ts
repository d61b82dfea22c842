/** A local npm registry that contains only the `etclite` package. */
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { killOnExit, mustExec } from "../../../framework/exec.ts";
import { httpGet } from "../../../framework/http.ts";
import { pack, tarball } from "../../../framework/npm-package.ts";
import { repository } from "../../../framework/paths.ts";
import { freePort } from "../../../framework/ports.ts";
import { fetchBinary, node, verdaccio } from "../../../framework/runtimes.ts";

/** Starts a registry that exits with this process and publishes the package to it. Resolves to its URL. */
export async function startRegistry(dir: string): Promise<string> {
  const port = await freePort();
  const settings = {
    storage: join(dir, "registry"),
    packages: { etclite: { access: "$all", publish: "$all" } },
    log: { type: "stdout", level: "error" },
  };
  const file = join(dir, "registry.yml");
  writeFileSync(file, JSON.stringify(settings)); // JSON is valid YAML
  const args = [await fetchBinary(verdaccio), "--config", file, "--listen", `127.0.0.1:${port}`];
  killOnExit(spawn(await fetchBinary(node), args, { stdio: "ignore" }));
  const isUp = () =>
    httpGet(port, "/-/ping").then(
      ({ status }) => status === 200,
      () => false,
    );
  await eventually("the registry responds", isUp);
  const url = `http://127.0.0.1:${port}`;
  // npm requires a token to publish, even if the registry does not.
  const flags = ["--registry", url, `--//127.0.0.1:${port}/:_authToken=nobody`, "--loglevel=error"];
  const options = { cwd: repository, timeoutMs: 300_000 };
  await pack();
  await mustExec("npm", ["publish", tarball, ...flags], options);
  return url;
}
