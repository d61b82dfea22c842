/**
 * In an empty project, the npm package's .proto files and generated types work with connect-es and grpc-web.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { copyFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { protoFiles } from "../../../src/codec/gen/descriptors.ts";
import { launchChromium } from "../../e2e/browser/chromium.ts";
import { exec, killOnExit, mustExec } from "../../framework/exec.ts";
import { pack, tarball } from "../../framework/npm-package.ts";
import { repository } from "../../framework/paths.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { npmProject, type ToolingSuite } from "./tools.ts";

const bin = (name: string) => join(repository, "node_modules", ".bin", name);

export async function checkPackage({ binary, dir, report }: ToolingSuite): Promise<void> {
  await pack();
  const cwd = join(dir, "project");
  const { devDependencies } = JSON.parse(readFileSync(join(repository, "package.json"), "utf8"));
  const pinned = ["@bufbuild/protobuf", "@connectrpc/connect", "@connectrpc/connect-web"].map(
    (name) => `${name}@${devDependencies[name]}`,
  );
  await npmProject(cwd, [tarball, ...pinned, "grpc-web@2.1.1"]);
  const server = await ServerProcess.ready({ binary, dir: join(dir, "package") });

  await report.check(
    "the package has the API's .proto files, which compile, and the OpenAPI document",
    async () => {
      const protos = join(cwd, "node_modules", "etclite", "proto");
      const shipped = readdirSync(protos, { recursive: true, encoding: "utf8" }).filter((name) =>
        name.endsWith(".proto"),
      );
      assert.deepEqual(shipped.toSorted(), protoFiles.map(({ name }) => name).toSorted());
      await mustExec(bin("buf"), ["build", protos]);
      const script =
        'require.resolve("etclite/proto/mvccpb/kv.proto"); require("etclite/openapi.json").openapi';
      assert.equal((await mustExec("node", ["-p", script], { cwd })).stdout, "3.1.0\n");
    },
  );

  await report.check(
    "the example in docs/clients/http-api.md and all generated types compile under --strict, and it runs",
    async () => {
      const page = readFileSync(join(repository, "docs/clients/http-api.md"), "utf8");
      const example = /^```ts\n([\s\S]*?)^```$/m.exec(page)![1]!;
      writeFileSync(join(cwd, "example.ts"), example.replace("http://localhost:2379", server.url));
      const modules = protoFiles.map(
        ({ name }, at) => `export * as m${at} from "etclite/gen/${name.replace(".proto", "_pb.js")}";\n`,
      );
      writeFileSync(join(cwd, "all.ts"), modules.join(""));
      for (const module of ["nodenext", "preserve"]) {
        const args = [
          "--ignoreConfig",
          "--strict",
          "--target",
          "ES2022",
          "--module",
          module,
          "example.ts",
          "all.ts",
        ];
        const { status, stdout } = await exec(bin("tsc"), args, { cwd, timeoutMs: 300_000 });
        assert.equal(status, 0, stdout);
      }
      await mustExec("node", ["all.js"], { cwd });
      const child = spawn("node", ["example.js"], { cwd, stdio: ["ignore", "pipe", "inherit"] });
      killOnExit(child);
      const first = await child.stdout[Symbol.asyncIterator]().next();
      child.kill();
      assert.equal(String(first.value), "hello\n");
    },
    300_000,
  );

  await report.check(
    "the official grpc-web client works in Chromium: unary calls, an error and streams",
    async () => {
      copyFileSync(join(import.meta.dirname, "grpc-web-page.js"), join(cwd, "page.js"));
      await mustExec(process.execPath, ["build", "--target=browser", "--outfile=bundle.js", "page.js"], {
        cwd,
      });
      const origin = createServer((_request, response) => response.end("<!doctype html><title>page</title>"));
      await new Promise<void>((resolve) => origin.listen(0, "127.0.0.1", resolve));
      const browser = await launchChromium();
      try {
        const page = await browser.newPage();
        const types = new Set<string | undefined>();
        await page.goto(`http://127.0.0.1:${(origin.address() as AddressInfo).port}/`);
        page.on(
          "request",
          (request) => request.method() === "POST" && types.add(request.headers()["content-type"]),
        );
        await page.addScriptTag({ path: join(cwd, "bundle.js"), type: "module" });
        await page.waitForFunction("globalThis.tryGrpcWeb !== undefined");
        assert.deepEqual(await page.evaluate(`tryGrpcWeb("${server.url}")`), {
          gotBytes: 1_000_000,
          error: "3 etcdserver: key is not provided",
          streamedKeys: ["text"],
          watched: ["y", "yy", "yyy"],
        });
        assert.deepEqual([...types], ["application/grpc-web-text"]);
      } finally {
        await browser.close();
        origin.close();
      }
    },
    180_000,
  );
  await server.stop();
}
