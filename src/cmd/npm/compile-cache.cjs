// Node's cache of compiled code, which saves a quarter of a server's start. Node runs what it finds there, so
// no other user may be able to write it. That excludes its default place in the temporary directory.
"use strict";

const { lstatSync, mkdirSync } = require("node:fs");
const { join } = require("node:path");

/** The group's bit also shows what an access control list grants. */
const writableByOthers = 0o022;

function isPrivate(dir) {
  const stats = lstatSync(dir);
  return stats.isDirectory() && stats.uid === process.getuid() && (stats.mode & writableByOthers) === 0;
}

/**
 * Keeps the cache in `codeDir`, so that whoever can replace a directory above it can replace the code too.
 * Only the owner of the code has one: root would leave files that the owner cannot remove.
 */
exports.enableCompileCache = (codeDir) => {
  // Windows has no modes that show who can write a directory, and the other runtimes have caches of their own.
  if (!process.getuid || process.versions.bun || process.versions.deno) return;

  const dir = join(codeDir, "compile-cache");
  try {
    if (!isPrivate(codeDir)) return;
    mkdirSync(dir, { recursive: true, mode: 0o700 });

    // Node creates what is inside with the user's umask, so others must not even enter.
    const isClosed = isPrivate(dir) && (lstatSync(dir).mode & 0o077) === 0;
    if (isClosed) require("node:module").enableCompileCache(dir);
  } catch {
    // The package may be on a read-only file system.
  }
};
