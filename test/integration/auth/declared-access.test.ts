import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import type { Access } from "../../../src/api/grpc/access.ts";
import { methods } from "../../../src/api/grpc/services.ts";
import { errors } from "../../../src/codec/errors/table.ts";
import { pathOf } from "../../framework/test-client.ts";
import { type CallerKind, callers, type MatrixRow, matrix } from "./matrix.ts";

const denials: readonly string[] = [errors.userEmpty.text, errors.permissionDenied.text];

/**
 * Returns the callers that this access level rejects. Returns undefined if that depends on keys, leases or
 * names, in which case only anonymous callers are certain to be rejected.
 */
function rejectedCallers(access: Exclude<Access, (...args: never) => unknown>): CallerKind[] | undefined {
  if (access === "anyone") return [];
  if (access === "user") return ["anonymous"];
  return access === "root" ? ["anonymous", "stranger", "permitted"] : undefined;
}

function accessOf({ method, request }: MatrixRow) {
  const { access } = methods.find(({ path }) => path === pathOf(method)) ?? assert.fail(pathOf(method));
  if (typeof access !== "function") return access;
  return access(toBinary(method.input, create(method.input, request as never)));
}

describe("the access level that each method declares", () => {
  for (const row of matrix) {
    it(`matches the matrix for ${pathOf(row.method)} ${row.what ?? ""}`, () => {
      const rejected = callers.filter((caller) => denials.includes(row.outcomes[caller]));
      const stated = rejectedCallers(accessOf(row));
      if (stated) assert.deepEqual(rejected, stated);
      else assert.ok(rejected.includes("anonymous"));
    });
  }
});
