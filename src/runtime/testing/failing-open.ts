/** Injects the errors that a test cannot provoke on its own file system, or as root. */
import { nodeDisk } from "../disk/disk.ts";

/** The errors of `open` as Node reports them on Linux. It has no name for the last two. */
const openErrors = {
  EACCES: { code: "EACCES", errno: -13 },
  EMFILE: { code: "EMFILE", errno: -24 },
  EBADMSG: { code: "Unknown system error -74", errno: -74 },
  EUCLEAN: { code: "Unknown system error -117", errno: -117 },
} as const;

/** Makes `nodeDisk.open` fail for the paths that end with `suffix`, until the result is disposed of. */
export function failOpen(suffix: string, name: keyof typeof openErrors): Disposable {
  const { open } = nodeDisk;
  nodeDisk.open = async (path, mode) => {
    if (!path.endsWith(suffix)) return open(path, mode);
    throw Object.assign(new Error(`${name}: open '${path}'`), openErrors[name], { syscall: "open", path });
  };

  return {
    [Symbol.dispose]: () => {
      nodeDisk.open = open;
    },
  };
}
