// Applying a log entry cannot wait for `import()`. `require` is synchronous, and in a CommonJS file every
// runtime and bundler supports it.
exports.loadSchemas = () => require("./schemas.ts");
exports.loadOtherSchemas = () => require("./other-schemas.ts");
