/** Runs porcupine, the linearizability checker of etcd's robustness tests. */
import { mustExec } from "../exec.ts";
import { buildGoBinary } from "../tools.ts";

/**
 * Each history is one key's `RegisterCall[]` as JSON. Its verdict is `Ok`, `Illegal`, or `Unknown` after a
 * search of 5 s.
 */
export async function verdictsOn(histories: readonly string[]): Promise<string[]> {
  const binary = await buildGoBinary("test/tools/porcupine");
  const { stdout } = await mustExec(binary, [], { input: histories.join("\n"), timeoutMs: 3_600_000 });
  return stdout.trimEnd().split("\n");
}
