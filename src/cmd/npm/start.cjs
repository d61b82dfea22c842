import("../../../dist/npm/cmd/package-main.js");
