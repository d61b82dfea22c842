// Applying a log entry cannot wait for `import()`. `require` is synchronous, and in a CommonJS file every runtime and
// bundler supports it.
module.exports = () => require("./schemas.ts");
