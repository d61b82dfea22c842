import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { mergeRecords } from "../server/trust/trust-record.ts";
import { asRevoked, type KnownCertificate, TrustState } from "../state/auth/trust-state.ts";
import { generateSecret, parseSecretFile, type SecretFile } from "../transport/tls/cluster-secret.ts";
import { currentIdOf, startRotation } from "../transport/tls/secret-rotation.ts";
import { MemoryTarget } from "./testing/memory-target.ts";
import { backupRecords } from "./trust-records.ts";

const newFile = () => parseSecretFile(generateSecret(), "secret");
const listing = (...certificates: KnownCertificate[]) => ({ retired: [], certificates });
const certificateOf = (file: SecretFile, serial: string): KnownCertificate => ({
  serial,
  user: "billing",
  secretId: currentIdOf(file),
  expiresMs: 1,
  status: "valid",
});

async function stateIn(target: MemoryTarget, file: SecretFile): Promise<TrustState> {
  const state = new TrustState();
  mergeRecords(state, file, await backupRecords(target).load(file));
  return state;
}

describe("the trust records of a backup", () => {
  it("are replaced only by one that knows more, and show no user name", async () => {
    const target = new MemoryTarget();
    const file = newFile();
    const records = backupRecords(target);
    const first = certificateOf(file, "1");

    await records.save(file, listing(first));
    await records.save(file, listing(asRevoked(first)));
    await records.save(file, listing(asRevoked(first)));
    assert.equal(target.files.size, 1);

    // A leader with old data has not read the backup yet.
    await records.save(file, listing(first, certificateOf(file, "2")));
    assert.deepEqual((await stateIn(target, file)).certificates(), [certificateOf(file, "2")]);

    const stored = [...target.files.values()].map((bytes) => Buffer.from(bytes).toString());
    const decoded = stored.map((text) => Buffer.from(text.split(":")[1]!, "base64").toString("latin1"));
    assert.doesNotMatch([...stored, ...decoded].join(), /billing/);
  });

  it("are listed again if one is replaced while they are read", async () => {
    const target = new MemoryTarget();
    const file = newFile();
    const certificate = certificateOf(file, "1");
    await backupRecords(target).save(file, listing(certificate));

    const read = target.read.bind(target);
    target.read = async function* (name) {
      target.read = read;
      await backupRecords(target).save(file, listing(asRevoked(certificate)));
      yield* read(name);
    };
    assert.equal((await stateIn(target, file)).isRevoked(certificate), true);
  });

  it("are ignored if another cluster has sealed them, or a byte has changed", async () => {
    const target = new MemoryTarget();
    const file = newFile();
    await backupRecords(target).save(newFile(), listing(certificateOf(file, "1")));
    const [foreign] = target.files.values();
    await backupRecords(target).save(file, listing(certificateOf(file, "2")));

    const own = [...target.files.values()].at(-1)!;
    own[40] = own[40] === 65 ? 66 : 65;
    target.files.set(`trust-${currentIdOf(file)}-renamed`, foreign!);
    assert.equal((await stateIn(target, file)).isEmpty, true);
  });

  it("count only for its own certificates if the previous secret has sealed them", async () => {
    const target = new MemoryTarget();
    const old = newFile();
    const file = await startRotation(old);
    await backupRecords(target).save(file, listing(certificateOf(file, "1"), certificateOf(old, "2")));
    const honest = new Map(target.files);

    await backupRecords(target).save(old, {
      retired: [{ id: currentIdOf(file), successor: currentIdOf(old) }],
      certificates: [certificateOf(file, "1"), certificateOf(old, "2")].map(asRevoked),
    });
    for (const [name, bytes] of honest) target.files.set(name, bytes);

    assert.deepEqual((await stateIn(target, file)).certificates(), [certificateOf(file, "1")]);
  });
});
