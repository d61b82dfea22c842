/** Calls macOS's fcntl(F_FULLFSYNC) through `bun:ffi`. drive-cache.ts decides when. */

/** Blocks until the drive has written its cache. Returns 0, or the value of `errno`. */
export type FullSync = (fd: number) => number;

/** `F_FULLFSYNC` in sys/fcntl.h. */
const fullSyncCommand = 51;

const errnos = () => process.getBuiltinModule("node:os").constants.errno;

/** Returns undefined if the C library cannot be called. */
export function loadFullSync(): FullSync | undefined {
  try {
    const { dlopen, read } = process.getBuiltinModule("bun:ffi") as typeof import("bun:ffi");
    // fcntl is variadic, which the FFI cannot express on arm64, but this command has no third argument.
    const { symbols } = dlopen("libSystem.B.dylib", {
      fcntl: { args: ["i32", "i32"], returns: "i32" },
      __error: { args: [], returns: "ptr" },
    });
    const errnoAddress = Number(symbols["__error"]!());
    const { EINTR, EIO } = errnos();

    return (fd) => {
      for (;;) {
        if (symbols["fcntl"]!(fd, fullSyncCommand) !== -1) return 0;

        const errno = read.i32(errnoAddress);
        // The runtime may have cleared errno, which must not turn the failure into a success.
        if (errno !== EINTR) return errno || EIO;
      }
    };
  } catch {
    return undefined;
  }
}

/**
 * Converts the result of `FullSync`. A file system without the call, such as SMB, is no error: the plain sync
 * is all that it offers.
 */
export function fullSyncError(errno: number): NodeJS.ErrnoException | undefined {
  if (errno === 0) return undefined;

  const code = Object.entries(errnos()).find(([, value]) => value === errno)?.[0] ?? "EIO";
  if (["ENOTSUP", "EOPNOTSUPP", "ENOTTY", "EINVAL"].includes(code)) return undefined;

  return Object.assign(new Error(`${code}: fcntl(F_FULLFSYNC) failed`), { code, syscall: "fcntl" });
}
