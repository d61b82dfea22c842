/**
 * `etclite dev kill m1` and the other subcommands. A running `etclite dev` advertises itself with an empty
 * file in the temporary directory, whose name holds its first client port, its control port and its process
 * ID.
 */
import { lstatSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ConfigError } from "../../config/config.ts";
import { describeFailure } from "../../lib/caught.ts";
import { requestText } from "../../transport/http1/client/request-text.ts";
import type { CommandCall } from "../flags/command.ts";
import { unsetCommands } from "./client-variables.ts";

interface Advertised {
  readonly clientPort: number;
  readonly controlPort: number;
}

const portOf = (url: string): number => Number(/:(\d+)\/?$/.exec(url)?.[1]);

/** Makes this process's cluster visible to the subcommands, until the returned function is called. */
export function advertise(endpoint: string, controlUrl: string): () => void {
  const path = join(tmpdir(), `etclite-dev-${portOf(endpoint)}-${portOf(controlUrl)}-${process.pid}`);
  writeFileSync(path, "", { flag: "wx" });
  return () => rmSync(path, { force: true });
}

/** Returns this user's clusters, and removes the files of those that were killed. */
function listClusters(): Advertised[] {
  return readdirSync(tmpdir()).flatMap((name) => {
    const [, clientPort, controlPort, pid] = /^etclite-dev-(\d+)-(\d+)-(\d+)$/.exec(name) ?? [];
    if (pid === undefined) return [];
    const path = join(tmpdir(), name);
    if (lstatSync(path, { throwIfNoEntry: false })?.uid !== (process.getuid?.() ?? 0)) return [];
    try {
      process.kill(Number(pid), 0);
      return [{ clientPort: Number(clientPort), controlPort: Number(controlPort) }];
    } catch {
      rmSync(path, { force: true });
      return [];
    }
  });
}

/** Selects the cluster with the first client port `port`, the one in ETCDCTL_ENDPOINTS, or the only one. */
function selectCluster(port: number | undefined): Advertised {
  const clusters = listClusters();
  const wanted = port ?? portOf(process.env["ETCDCTL_ENDPOINTS"]?.split(",")[0] ?? "");
  const found = clusters.find(({ clientPort }) => clientPort === wanted);
  if (found) return found;
  if (clusters.length === 0)
    throw new ConfigError('no cluster is running; start one with "etclite dev --members 3"');
  if (port === undefined && clusters.length === 1) return clusters[0]!;
  const ports = clusters.map(({ clientPort }) => clientPort).join(" or ");
  throw new ConfigError(`expected --port ${ports}, the first client port of a running cluster`);
}

/** Sends the command `name` to a running cluster, prints its output, and resolves to the exit status. */
export async function sendControl(name: string, { flags, args, output }: CommandCall): Promise<number> {
  try {
    const { controlPort: port } = selectCluster(
      flags.isGiven("port") ? Number(flags.int("port")) : undefined,
    );
    const path = `/${[name, ...args].map(encodeURIComponent).join("/")}`;
    const { status, text } = await requestText(new URL(`http://127.0.0.1:${port}${path}`), {
      method: "POST",
    });
    const { message } = JSON.parse(text) as { message: string };
    if (status !== 200) throw new ConfigError(message);

    // Only this process has the variables of the shell that evaluates the output.
    const lines = name === "env" ? [...unsetCommands(process.env), message] : [message];
    output.out(`${lines.join("\n")}\n`);
    return 0;
  } catch (error) {
    output.err(`etclite dev ${name}: ${describeFailure(error)}\n`);
    return 1;
  }
}
