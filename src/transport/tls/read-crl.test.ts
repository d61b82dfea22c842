import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { describe, it } from "node:test";
import { TestCa } from "../testing/test-ca.ts";
import { readRevocationLists } from "./read-crl.ts";

function element(tag: number, parts: readonly Uint8Array[]) {
  const body = Buffer.concat(parts);
  const head = Buffer.from([tag, 0x83, 0, 0, 0]);
  head.writeUIntBE(body.length, 2, 3);
  return Buffer.concat([head, body]);
}

const sequence = (...parts: Uint8Array[]) => element(0x30, parts);
const time = element(0x17, [Buffer.from("270101000000Z")]);
const integer = (hex: string) => element(0x02, [Buffer.from(hex, "hex")]);
const issuer = sequence(Buffer.from("issuer"));

/** An unsigned list, with or without its optional fields. */
function listOf(serials: readonly string[], hasOptional = true) {
  const entries = serials.map((serial) => sequence(integer(serial), time));
  const fields = [sequence(), issuer, time];
  const head = hasOptional ? [integer("01"), ...fields, time] : fields;
  return sequence(sequence(...head, element(0x30, entries)), sequence());
}

const pemOf = (der: Uint8Array) =>
  `-----BEGIN X509 CRL-----\r\n${Buffer.from(der).toString("base64")}\r\n-----END X509 CRL-----\r\n`;
const read = (file: string | Uint8Array) => readRevocationLists(Buffer.from(file), "ca.crl");

describe("a revocation list", () => {
  it("has exactly its serial numbers, however many", async () => {
    const serials = Array.from({ length: 12_345 }, (_, i) => (0x7a000000 + 2 * i).toString(16));
    const [list] = await read(listOf([...serials, "00ff"]));

    assert.deepEqual(list!.issuer, issuer);
    for (const at of [0, 999, 1_000, 12_344]) assert.ok(list!.has(serials[at]!));
    assert.ok(list!.has("ff"));
    for (const other of ["7a000001", "7a00000", "a000000", "f"]) assert.ok(!list!.has(other), other);
  });

  it("needs no optional field", async () => {
    const [list] = await read(listOf(["11"], false));
    assert.ok(list!.has("11"));
  });

  it("is read with all others in its file", async () => {
    const authority = await TestCa.create("ca");
    const lists = [await authority.revoke(["11"]), await authority.revoke([]), listOf(["12"])];
    const pem = `${authority.cert}\nA comment\n${lists.map(pemOf).join("\n")}`;

    for (const file of [pem, Buffer.concat([...lists, Buffer.from("\n")])]) {
      const revoked = (await read(file)).map((list) => ["11", "12"].filter((serial) => list.has(serial)));
      assert.deepEqual(revoked, [["11"], [], ["12"]]);
    }
  });

  it("is rejected if it is truncated anywhere", async () => {
    const der = listOf(["11", "12"]);
    for (let length = 1; length < der.length; length++) {
      const part = der.subarray(0, length);
      for (const file of [part, Buffer.concat([der, part]), pemOf(der) + pemOf(part)]) {
        await assert.rejects(read(file), /x509: malformed crl \(ca\.crl\): the list is truncated/);
      }
    }

    const pem = pemOf(der);
    for (let length = 1; length < pem.indexOf("-----END"); length++) {
      await assert.rejects(read(pem + pem.slice(0, Math.max(length, 10))), /the list is truncated/);
    }
  });

  it("is not confused with a certificate", async () => {
    const { cert } = await TestCa.create("ca");
    const ofVersion1 = sequence(sequence(integer("11"), sequence(), issuer, sequence(time, time)));
    for (const file of ["", ofVersion1, cert, new X509Certificate(cert).raw]) {
      await assert.rejects(read(file), /expected a certificate revocation list/);
    }
  });
});
