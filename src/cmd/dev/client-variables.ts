/** The variables of a shell that describe another cluster than the local one. */

/** They would keep a command from connecting. etcdctl even prefers SRV discovery to its endpoints. */
const clientVariable =
  /^ETCD(CTL)?_(CACERT|CERT|KEY|USER|USERNAME|PASSWORD|ROOT_PASSWORD)$|^ETCDCTL_(DISCOVERY_SRV|AUTH_JWT_TOKEN|CLUSTER_SECRET_FILE)$/;

export const isClientVariable = (name: string): boolean => clientVariable.test(name);

/** Returns the shell command that removes such variables of `env`, or none if it has none. */
export function unsetCommands(env: NodeJS.ProcessEnv): string[] {
  const names = Object.keys(env).filter(isClientVariable);
  return names.length === 0 ? [] : [`unset ${names.sort().join(" ")}`];
}
