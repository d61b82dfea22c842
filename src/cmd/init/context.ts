/**
 * The context with which `etclite ctl` connects to this host's cluster. It is named after the cluster's
 * token.
 */

import { messageOf } from "../../lib/caught.ts";
import { readContextFile, writeContextFile } from "../etcdctl/context-document.ts";
import { contextPath, hostConfigKey } from "../etcdctl/context-file.ts";
import { endpointsOf, type HostConfig } from "../etcdctl/host-config.ts";
import { processIo } from "../etcdctl/io.ts";

const secretKey = "cluster-secret-file";

/**
 * Keeps the user's other contexts, and the current one unless its secret was replaced. Resolves with a line
 * for the user.
 */
export async function addContext(host: HostConfig): Promise<string> {
  const { initialClusterToken: name, clusterSecretFile } = host;
  try {
    const path = contextPath(processIo());
    if (path === undefined) throw new Error("there is no home directory");
    const { document } = await readContextFile(path);

    if (!document.hasIn(["contexts", name])) {
      const endpoints = (await endpointsOf(host)).join();
      document.setIn(["contexts", name], {
        [hostConfigKey]: host.file,
        endpoints,
        [secretKey]: clusterSecretFile,
      });
    }

    const current = document.get("current-context");
    if (!current || document.getIn(["contexts", current, secretKey]) === clusterSecretFile)
      document.set("current-context", name);

    await writeContextFile(path, document);
    return document.get("current-context") === name
      ? `"etclite ctl" now connects to this cluster as root (context ${name} in ${path}).`
      : `To connect to this cluster as root, run: etclite ctl context ${name}`;
  } catch (error) {
    return `Cannot add a context (${messageOf(error)}). Run "etclite ctl" with --endpoints and --cluster-secret-file.`;
  }
}

/** Keeps a context that uses another member's files. */
export async function removeContext({
  initialClusterToken: name,
  clusterSecretFile,
}: HostConfig): Promise<void> {
  const path = contextPath(processIo());
  if (path === undefined) return;

  // Under `sudo -u`, the home directory may be another user's, to which `addContext` has added nothing.
  const file = await readContextFile(path).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== "EACCES") throw error;
  });
  const document = file?.document;
  if (!document || document.getIn(["contexts", name, secretKey]) !== clusterSecretFile) return;

  document.deleteIn(["contexts", name]);
  if (document.get("current-context") === name) document.delete("current-context");
  await writeContextFile(path, document);
}
