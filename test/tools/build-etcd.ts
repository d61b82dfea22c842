/** Builds etcd, etcdctl and etcdutl unless they are cached, and prints their directory. */
import { etcdDir } from "../support/tools.ts";

console.log(await etcdDir());
