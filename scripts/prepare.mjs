// The `prepare` script. It builds dist/npm, which makes the clone the npm package: for `npm pack`, and for an
// installation from a Git URL. Package managers also run it after they have installed the clone's own
// dependencies, where it is not needed.
import { spawnSync } from "node:child_process";
import { realpathSync } from "node:fs";

const { env } = process;

function fail(message) {
  console.error(message);
  process.exit(1);
}

// npm sets this while it installs the dependencies of a Git clone, and runs this script again afterwards.
const isNested = env._PACOTE_NO_PREPARE_ !== undefined;

// npm 11 would succeed, and leave a link to its temporary clone.
if (isNested && env.npm_config_global === "true" && env.npm_config_install_links !== "true") {
  fail("To install etclite globally from a Git URL with this npm, add --install-links.");
}

// Bun runs this script in the application's node_modules, without the tools that the build needs.
const isBunOrDeno = /^(bun|deno)\//.test(env.npm_config_user_agent ?? "");
if (isBunOrDeno && /[\\/]node_modules[\\/]/.test(process.cwd())) {
  fail(
    "This package manager cannot build etclite from its sources.\n" +
      "Run `bun run pack` or `deno task pack` in a clone of etclite, and install the tarball that it writes.\n" +
      'See "Install the package" in docs/clients/embedding.md.',
  );
}

// For a Git dependency, npm's variables describe the command that was run in the application.
const isCommandOfClone = realpathSync(env.npm_config_local_prefix ?? ".") === realpathSync(".");
const needsNoPackage = env.npm_command === "ci" || env.npm_config_package_lock_only === "true";

const isSettingUpClone =
  isBunOrDeno || env.ETCLITE_INSTALLING !== undefined || (isCommandOfClone && needsNoPackage);

if (!isNested && !isSettingUpClone) {
  const args = ["scripts/ensure.mjs", "scripts/package.ts", "--no-tarball"];
  // The output of `npm pack` is the name of the tarball.
  const { error, status, signal } = spawnSync(process.execPath, args, { stdio: ["ignore", 2, 2] });
  if (error) fail(`cannot run ${process.execPath}: ${error.message}`);
  if (signal !== null) fail(`the build was terminated by ${signal}`);
  process.exit(status);
}
