import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { utf8 } from "../../membership/member.ts";

/** etcd uses the name as a bbolt key, and this is bbolt's maximum key size. */
const nameBytesMax = 32_768;

/** @throws EtcdError if the user or role name is too long for an etcd member of the same cluster to store. */
export function checkName(what: "user" | "role", name: string, bytesMax = nameBytesMax): void {
  const { length } = utf8(name);
  if (length <= bytesMax) return;
  const message = `etcdserver: ${what} name is too long: ${length} bytes, the maximum is ${bytesMax}`;
  throw new EtcdError(GrpcCode.invalidArgument, message);
}
