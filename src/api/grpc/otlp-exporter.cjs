// The package's ES module loads grpc-js through `createRequire`, which a bundler does not follow.
const base = require("@opentelemetry/otlp-grpc-exporter-base");

exports.convertLegacyOtlpGrpcOptions = base.convertLegacyOtlpGrpcOptions;
exports.createOtlpGrpcExportDelegate = base.createOtlpGrpcExportDelegate;
