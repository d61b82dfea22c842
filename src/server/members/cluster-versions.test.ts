import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decideClusterVersion } from "./cluster-versions.ts";

describe("cluster version", () => {
  it("is the lowest server version, without the patch level", () => {
    assert.equal(decideClusterVersion(undefined, ["3.7.4"], undefined), "3.7.0");
    assert.equal(decideClusterVersion(undefined, ["3.7.4", "3.6.12", "3.7.0-rc.1"], undefined), "3.6.0");
    assert.equal(decideClusterVersion(undefined, ["3.10.0", "3.9.1"], undefined), "3.9.0");
  });

  it("starts at the minimum if a member's version is unknown, and otherwise stays unchanged", () => {
    assert.equal(decideClusterVersion(undefined, ["3.7.4", undefined], undefined), "3.0.0");
    assert.equal(decideClusterVersion(undefined, ["3.7.4", "nonsense"], undefined), "3.0.0");
    assert.equal(decideClusterVersion("3.6.0", ["3.7.4", undefined], undefined), undefined);
  });

  it("only increases without a downgrade, and only within a major version", () => {
    assert.equal(decideClusterVersion("3.0.0", ["3.7.4", "3.7.1"], undefined), "3.7.0");
    assert.equal(decideClusterVersion("3.7.0", ["3.7.4", "3.7.1"], undefined), undefined);
    assert.equal(decideClusterVersion("3.7.0", ["3.7.4", "3.6.1"], undefined), undefined);
    assert.equal(decideClusterVersion("3.7.0", ["4.0.0", "4.0.0"], undefined), undefined);
  });

  it("decreases by one minor version during a downgrade, and stays there", () => {
    const target = { major: 3, minor: 6 };
    assert.equal(decideClusterVersion("3.7.0", ["3.7.4", "3.7.1"], target), "3.6.0");
    assert.equal(decideClusterVersion("3.6.0", ["3.7.4", "3.7.4"], target), undefined);
    assert.equal(decideClusterVersion("3.7.0", ["3.7.4", undefined], target), undefined);
    assert.equal(decideClusterVersion("3.8.0", ["3.8.0"], target), "invalid downgrade target");
    assert.equal(decideClusterVersion("3.7.0", ["3.7.4", "3.6.1"], target), "invalid downgrade target");
  });
});
