import assert from "node:assert/strict";
import { after, before, it } from "node:test";
import { Metrics } from "../../lib/metrics.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { TestCa } from "../../transport/testing/test-ca.ts";
import { TlsDir } from "../../transport/tls/testing/tls-fixtures.ts";
import { TlsIdentity } from "../../transport/tls/tls-identity.ts";
import { CertificateWatch } from "./certificate-watch.ts";

const dayMs = 24 * 3_600_000;

/** Starts at the current time, because certificates are issued with the system clock. */
class ClockFromNow extends FakeClock {
  readonly #startMs = Date.now();

  override wallMs(): number {
    return this.#startMs + this.monotonicMs();
  }
}

let dir: TlsDir;
before(async () => {
  dir = await TlsDir.create();
});
after(() => dir?.remove());

it("warns daily about certificates that expire within 30 days, until they are renewed", async () => {
  const authority = await TestCa.create("authority", { untilDays: 33.5 });
  const host = { dns: ["localhost"], ips: ["127.0.0.1"] };
  await dir.put("ca.crt", authority.cert);
  await dir.putPair("server", await authority.issue({ commonName: "server", ...host, untilDays: 20.5 }));
  await dir.putPair("caller", await authority.issue({ commonName: "caller", untilDays: 400.5 }));
  const settings = {
    ...dir.settings({ trustedCaFile: dir.path("ca.crt") }),
    clientCertFile: dir.path("caller.crt"),
    clientKeyFile: dir.path("caller.key"),
  };
  const clock = new ClockFromNow();
  const logger = recordingLogger();
  const metrics = new Metrics();
  const identity = await TlsIdentity.open(settings, silentLogger);
  const watch = new CertificateWatch({ identities: [identity], clock, logger, metrics });
  const warnings = () => logger.lines.map(({ fields }) => `${fields["subject"]} ${fields["days-left"]}`);
  const shown = () =>
    [...metrics.expose().matchAll(/^etclite_certificate_days_left\{.*subject="CN=(\w+)".*\} (\S+)$/gm)]
      .map(([, name, days]) => `${name} ${Math.floor(Number(days))}`)
      .toSorted();
  assert.deepEqual(warnings(), ["CN=server 20"]);
  assert.deepEqual(shown(), ["authority 33", "caller 400", "server 20"]);

  /** Polls until the condition holds, because reloading the files uses real I/O. */
  const pass = async (ms: number, until: () => boolean) => {
    clock.pause(ms);
    while (!until()) {
      if (clock.pendingTimers > 0) await clock.advance(60_000);
      await new Promise((later) => setImmediate(later));
    }
  };
  await pass(dayMs, () => warnings().length > 1);
  assert.deepEqual(warnings(), ["CN=server 20", "CN=server 19"]);
  await pass(3 * dayMs, () => warnings().length > 3);
  assert.deepEqual(warnings().slice(2).toSorted(), ["CN=authority 29", "CN=server 16"]);

  await dir.putPair("server", await authority.issue({ commonName: "renewed", ...host, untilDays: 90.5 }));
  await pass(0, () => shown().includes("renewed 86"));
  await pass(dayMs, () => warnings().length > 4);
  assert.deepEqual(warnings().slice(4), ["CN=authority 28"]);
  watch.stop();
});

it("accepts certificates with host names but no subject", async () => {
  const authority = await TestCa.create();
  await dir.putPair("server", await authority.issue({ dns: ["localhost"], untilDays: 20.5 }));
  const logger = recordingLogger();
  const identity = await TlsIdentity.open(dir.settings(), silentLogger);
  const clock = new ClockFromNow();
  new CertificateWatch({ identities: [identity], clock, logger, metrics: new Metrics() }).stop();
  assert.deepEqual(
    logger.lines.map(({ fields }) => fields["subject"]),
    [""],
  );
});

it("warns about the witness's client certificate on a member without TLS", async () => {
  const authority = await TestCa.create();
  await dir.putPair("site", await authority.issue({ commonName: "site", untilDays: 20.5 }));
  const [clock, logger] = [new ClockFromNow(), recordingLogger()];
  const witnessCertFile = dir.path("site.crt");
  const watch = new CertificateWatch({
    identities: [],
    witnessCertFile,
    clock,
    logger,
    metrics: new Metrics(),
  });
  await clock.advance(60_000);
  while (clock.pendingTimers === 0) await new Promise((later) => setImmediate(later));
  watch.stop();
  assert.deepEqual(
    logger.lines.map(({ fields }) => `${fields["endpoint"]} ${fields["subject"]} ${fields["days-left"]}`),
    ["witness CN=site 20"],
  );
});
