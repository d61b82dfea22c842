/** A local image registry backed by a directory: the reference implementation, Debian's `docker-registry`. */
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { killOnExit } from "../../framework/exec.ts";
import { httpGet } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";

/** Starts a registry that exits with this process. Resolves to its `host:port`. */
export async function startRegistry(dir: string): Promise<string> {
  const port = await freePort();
  const settings = {
    version: "0.1",
    storage: { filesystem: { rootdirectory: join(dir, "registry") } },
    http: { addr: `127.0.0.1:${port}` },
  };
  const file = join(dir, "registry.yml");
  writeFileSync(file, JSON.stringify(settings)); // JSON is valid YAML
  killOnExit(spawn("docker-registry", ["serve", file], { stdio: "ignore" }));
  const isUp = () =>
    httpGet(port, "/v2/").then(
      ({ status }) => status === 200,
      () => false,
    );
  await eventually("the registry responds", isUp);
  return `127.0.0.1:${port}`;
}
