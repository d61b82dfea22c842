/** Builds the non-TypeScript clients, or downloads their dependencies, into the tools directory. */
import { existsSync, renameSync } from "node:fs";
import { join } from "node:path";
import { exec, mustExec } from "../../framework/exec.ts";
import { repository, toolsDir } from "../../framework/paths.ts";
import { buildGoBinary, hashOf, prepareOnce, pythonEnvironment } from "../../framework/tools.ts";

export interface ClientCommand {
  readonly binary: string;
  /** Arguments that precede the endpoint and the check pattern. */
  readonly args: readonly string[];
}

export async function goClient(): Promise<ClientCommand> {
  return { binary: await buildGoBinary("test/compat/clients/go"), args: [] };
}

/** Runs checks.py in a virtual environment with the packages pinned in requirements.txt. */
export async function pythonClient(): Promise<ClientCommand> {
  const source = join(repository, "test", "compat", "clients", "python");
  const python = await pythonEnvironment("clients-python", source);
  return { binary: python, args: ["-u", join(source, "checks.py")] };
}

/**
 * Returns a prefix with Patroni, PostgreSQL and Python in `bin`, or undefined if `micromamba` is not
 * installed.
 */
export async function patroniInstallation(): Promise<string | undefined> {
  const dir = join(toolsDir, "patroni-4.1.5");
  const installed = await exec("micromamba", ["--version"]).catch(() => undefined);
  if (installed === undefined) return undefined;
  await prepareOnce("Patroni and PostgreSQL", dir, async () => {
    const packages = ["postgresql=17", "python=3.13", "pip"];
    const create = ["create", "--yes", "--quiet", "--prefix", dir, "--channel", "conda-forge"];
    await mustExec("micromamba", [...create, ...packages], { timeoutMs: 600_000 });
    const install = ["-m", "pip", "install", "--quiet", "patroni[etcd3]==4.1.5", "psycopg[binary]==3.3.10"];
    await mustExec(join(dir, "bin", "python"), install, { timeoutMs: 300_000 });
  });
  return dir;
}

export const javaClient = (): Promise<ClientCommand> =>
  buildJava("test/compat/clients/java", "etclite.Checks");

/** Builds the Maven project in `project` (relative to the repository), and downloads its dependencies. */
export async function buildJava(project: string, mainClass: string): Promise<ClientCommand> {
  const source = join(repository, project);
  const dir = join(toolsDir, `clients-java-${hashOf(source)}`);
  if (!existsSync(dir)) {
    console.error(`building ${project}`);
    const part = `${dir}.${process.pid}`;
    const args = ["-q", "-B", "-f", join(source, "pom.xml"), `-DbuildDirectory=${part}`, "package"];
    await mustExec("mvn", args, { timeoutMs: 600_000 });
    renameSync(part, dir);
  }
  const classPath = [join(dir, "classes"), join(dir, "lib", "*")].join(":");
  return { binary: "java", args: ["-cp", classPath, mainClass] };
}
