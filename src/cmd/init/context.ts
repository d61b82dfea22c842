/**
 * The context with which `etclite ctl` connects to this host's cluster. It is named after the cluster's
 * token.
 */

import { stat } from "node:fs/promises";
import { messageOf } from "../../lib/caught.ts";
import { isMissing } from "../../runtime/files/exists.ts";
import { readText } from "../../runtime/files/read-user-file.ts";
import { readContextFile, writeContextFile } from "../etcdctl/context-document.ts";
import { contextPath, hostConfigKey } from "../etcdctl/context-file.ts";
import { endpointsOf, type HostConfig, readHostConfig } from "../etcdctl/host-config.ts";
import { processIo } from "../etcdctl/io.ts";

const secretKey = "cluster-secret-file";

/**
 * Keeps the user's other contexts, and the current one unless its secret was replaced or deleted. Resolves
 * with a line for the user.
 */
export async function addContext(host: HostConfig): Promise<string> {
  const { initialClusterToken: name, clusterSecretFile } = host;
  try {
    const path = contextPath(processIo());
    if (path === undefined) throw new Error("there is no home directory");
    const { document } = await readContextFile(path);

    const settingOf = (context: unknown, key: string) => document.getIn(["contexts", context, key]);
    const endpoints = await endpointsOf(host);
    const own = { [hostConfigKey]: host.file, endpoints: endpoints.join(), [secretKey]: clusterSecretFile };

    const contextFile = settingOf(name, hostConfigKey);
    if (!document.hasIn(["contexts", name])) {
      document.setIn(["contexts", name], own);
    } else if (typeof contextFile === "string" && !(await isPeerOf(host, contextFile))) {
      // A rebuilt cluster has the same name, but may have other files and addresses.
      for (const [key, value] of Object.entries(own)) document.setIn(["contexts", name, key], value);
    }

    const current = document.get("current-context");
    const currentSecret = current && settingOf(current, secretKey);
    const isDeleted = typeof currentSecret === "string" && (await isMissingFile(currentSecret));
    if (!current || currentSecret === clusterSecretFile || isDeleted) document.set("current-context", name);

    await writeContextFile(path, document);
    return document.get("current-context") === name
      ? `"etclite ctl" now connects to this cluster as root (context ${name} in ${path}).`
      : `To connect to this cluster as root, run: etclite ctl context ${name}`;
  } catch (error) {
    return `Cannot add a context (${messageOf(error)}). Run "etclite ctl" with --endpoints and --cluster-secret-file.`;
  }
}

/** Whether `file` configures another member on this host, through which `ctl` reaches the same cluster. */
async function isPeerOf(host: HostConfig, file: string): Promise<boolean> {
  if (file === host.file) return false;

  try {
    const other = await readHostConfig(file);
    const [own, others] = [await endpointsOf(host), await endpointsOf(other)];
    const hasSameSecret =
      (await readText(other.clusterSecretFile)) === (await readText(host.clusterSecretFile));
    return hasSameSecret && others.some((endpoint) => own.includes(endpoint));
  } catch {
    // `ctl` could not use that file either.
    return false;
  }
}

const isMissingFile = (path: string): Promise<boolean> => stat(path).then(() => false, isMissing);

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
