// The `prepack` script. The clone itself is not the npm package: it lacks the bundles, and its manifest has
// scripts and dependencies. npm also runs this before `npm run pack`, which builds the package.
if (["pack", "publish"].includes(process.env.npm_command)) {
  console.error(
    "This directory is not the npm package. Build it with `npm run pack`, which writes dist/etclite-VERSION.tgz.",
  );
  process.exit(1);
}
