/** Builds etcd, etcdctl and etcdutl unless they are cached, and prints their directory. */
import { etcdDir } from "../framework/tools.ts";

console.log(await etcdDir());
