/**
 * A minimal HTTP server that small.ts uses to measure the memory of the runtime itself. Accepts etcd's server
 * flags.
 */
import { createServer } from "node:http";

const url = process.argv.find((arg) => arg.startsWith("--listen-client-urls="))?.split("=")[1] ?? "";
createServer((_request, response) => response.end('{"health":"true"}')).listen(
  Number(new URL(url).port),
  "127.0.0.1",
);
