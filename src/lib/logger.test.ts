import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createLogger, type LogFields, type LoggerOptions, parseLogLevel, silentLogger } from "./logger.ts";
import { FakeClock } from "./testing/fake-clock.ts";

const atMs = Date.UTC(2026, 10, 21, 16, 1, 57) + 119.721;

function capture(options: Partial<LoggerOptions> = {}) {
  const lines: string[] = [];
  const urgent: boolean[] = [];
  const sink = {
    write(line: string, now: boolean) {
      lines.push(line);
      urgent.push(now);
    },
  };
  return { lines, urgent, logger: createLogger({ sink, wallMs: () => atMs, ...options }) };
}

describe("repeated warnings", () => {
  function start(options: Partial<LoggerOptions> = {}) {
    const clock = new FakeClock();
    const { lines, logger } = capture({ clock, ...options });
    const warnSlow = (count: number) => {
      for (let at = 1; at <= count; at++)
        logger.warn("too slow", { took: `${1000 + at}ms`, "expected-duration": "1ms" });
    };
    return { clock, logger, warnSlow, records: () => lines.map((line) => JSON.parse(line)) };
  }

  it("are summarized after five in a minute, with the same message and the last details", async () => {
    const { clock, warnSlow, records } = start();
    warnSlow(5);
    assert.deepEqual([records().length, clock.pendingTimers], [5, 0]);

    warnSlow(1000);
    assert.equal(records().length, 5);

    await clock.advance(60_000);
    const [{ msg, took, repeated }, ...rest] = records().slice(5);
    assert.deepEqual([msg, took, repeated, rest, clock.pendingTimers], ["too slow", "2000ms", 1000, [], 0]);

    warnSlow(1);
    assert.equal(records().length, 7);
  });

  for (const [name, others] of [
    ["took", { "expected-duration": "100ms" }],
    ["exceeded-duration", { "expected-duration": "100ms" }],
    ["time spent", {}],
  ] as const) {
    it(`do not hide work that was much slower (field "${name}")`, () => {
      const { logger, records } = start();
      const usual = Array.from({ length: 5 }, () => "110ms");
      for (const duration of [...usual, "150ms", "30s", "31s", "120ms", "1m5s"])
        logger.warn("too slow", { ...others, [name]: duration });
      logger.flushSummaries();

      const durations = records().map((record) => record[name]);
      assert.deepEqual(durations, [...usual, "30s", "1m5s", "120ms"]);
      assert.equal(records().at(-1).repeated, 3);
    });
  }

  it("are all written if they name different clients, peers or errors", () => {
    const { logger, records } = start();
    for (let at = 0; at < 20; at++) logger.warn("rejected connection", { "remote-addr": `10.0.0.${at}` });
    for (let at = 0; at < 20; at++) logger.warn("unhealthy peer", { "remote-peer-id": "1" });
    assert.equal(records().length, 25);
  });

  it("are summarized before a fatal error", () => {
    const { logger, warnSlow, records } = start();
    warnSlow(7);
    logger.fatal("failed");
    const last = records().slice(5);
    assert.deepEqual(
      last.map(({ msg, repeated }) => [msg, repeated]),
      [
        ["too slow", 2],
        ["failed", undefined],
      ],
    );
  });

  it("are all written at the debug level", () => {
    const { warnSlow, records } = start({ level: "debug" });
    warnSlow(20);
    assert.equal(records().length, 20);
  });
});

describe("JSON lines", () => {
  it("omit the password of a URL", () => {
    const { lines, logger } = capture();
    const urls = ["https://a:hidden@10.0.0.1:2380", "https://10.0.0.2:2380"];
    logger.warn("cannot reach http://a:hid@den@host:1", { urls, owner: "user@example.com" });
    const { msg, ...fields } = JSON.parse(lines[0]!);
    assert.deepEqual(
      [msg, fields.urls, fields.owner],
      ["cannot reach http://...@host:1", ["https://...@10.0.0.1:2380", urls[1]], "user@example.com"],
    );
  });

  it("have zap's fields in zap's order", () => {
    // A log line from etcd 3.7.4, except for the caller's file and line.
    const { lines, logger } = capture({ caller: "etcdmain/etcd.go:65" });
    logger.warn("failed to verify flags", { error: new Error('unknown auto-compaction-mode "x"') });
    assert.equal(
      lines[0],
      '{"level":"warn","ts":"2026-11-21T16:01:57.119721Z","caller":"etcdmain/etcd.go:65",' +
        '"msg":"failed to verify flags","error":"unknown auto-compaction-mode \\"x\\""}\n',
    );
  });

  it("put the logger's name before the caller", () => {
    const { lines, logger } = capture({ caller: "v3@v3.7.0/raft.go:897" });
    logger.named("raft").info("bf89369269eaff9d became follower at term 0");
    assert.equal(
      lines[0],
      '{"level":"info","ts":"2026-11-21T16:01:57.119721Z","logger":"raft","caller":"v3@v3.7.0/raft.go:897",' +
        '"msg":"bf89369269eaff9d became follower at term 0"}\n',
    );
  });

  it("keep the types of values", () => {
    const { lines, logger } = capture();
    const fields: LogFields = {
      text: 'a"\n\u0001é',
      number: 1.5,
      big: 18446744073709551615n,
      yes: true,
      nothing: null,
      gone: undefined,
      list: ["a", 1, []],
      nested: { a: [{ b: 1n }], gone: undefined },
      nan: Number.NaN,
      infinite: Number.POSITIVE_INFINITY,
    };
    logger.info("m", fields);
    assert.equal(
      lines[0],
      '{"level":"info","ts":"2026-11-21T16:01:57.119721Z","msg":"m","text":"a\\"\\n\\u0001é","number":1.5,' +
        '"big":18446744073709551615,"yes":true,"nothing":null,"list":["a",1,[]],"nested":{"a":[{"b":1}]},' +
        '"nan":"NaN","infinite":"+Inf"}\n',
    );
    JSON.parse(lines[0] as string);
  });

  it("include an error's stack trace only at level error and above", () => {
    const { lines, urgent, logger } = capture();
    const error = new Error("broken");
    logger.warn("m", { error });
    logger.error("m", { error });
    logger.error("m", { error: "text" });
    logger.fatal("m", { error });
    const stacks = lines.map((line) => JSON.parse(line).stacktrace);
    assert.deepEqual(stacks, [undefined, error.stack, undefined, error.stack]);
    assert.deepEqual(urgent, [false, false, false, true]);
  });

  it("format microseconds and the UTC offset as Go does", () => {
    const times = (zoneMinutes: number, ms: number) => {
      const { lines, logger } = capture({ zone: () => zoneMinutes, wallMs: () => ms });
      logger.info("m");
      return JSON.parse(lines[0] as string).ts;
    };
    assert.equal(times(330, Date.UTC(2026, 10, 21, 16, 7, 34) + 423.224), "2026-11-21T21:37:34.423224+0530");
    assert.equal(times(-210, Date.UTC(2026, 0, 1, 1)), "2025-12-31T21:30:00.000000-0330");
    assert.equal(times(0, Date.UTC(2026, 0, 1) + 999.9996), "2026-01-01T00:00:00.999999Z");
  });

  it("refresh the cached timestamp when the second changes", () => {
    let now = atMs;
    const { lines, logger } = capture({ wallMs: () => now });
    logger.info("m");
    now += 1000;
    logger.info("m");
    now -= 60_000;
    logger.info("m");
    assert.deepEqual(
      lines.map((line) => JSON.parse(line).ts),
      ["2026-11-21T16:01:57.119721Z", "2026-11-21T16:01:58.119721Z", "2026-11-21T16:00:58.119721Z"],
    );
  });
});

describe("console lines", () => {
  it("look like zap's", () => {
    const { lines, logger } = capture({ format: "console", caller: "embed/etcd.go:138" });
    logger.info("configuring peer listeners", {
      "listen-peer-urls": ["http://a:1", "http://b:2"],
      n: { a: 1 },
    });
    logger.named("bbolt").warn("no fields");
    assert.deepEqual(lines, [
      "2026-11-21T16:01:57.119721Z\tinfo\tembed/etcd.go:138\tconfiguring peer listeners\t" +
        '{"listen-peer-urls": ["http://a:1", "http://b:2"], "n": {"a": 1}}\n',
      "2026-11-21T16:01:57.119721Z\twarn\tbbolt\tembed/etcd.go:138\tno fields\n",
    ]);
  });
});

describe("loggers", () => {
  it("omit lines below their level", () => {
    const { lines, logger } = capture({ level: "warn" });
    assert.deepEqual(
      [logger.enabled("info"), logger.enabled("warn"), logger.enabled("fatal")],
      [false, true, true],
    );
    logger.debug("m");
    logger.info("m");
    logger.warn("m");
    assert.equal(lines.length, 1);
  });

  it("support logging only fatal lines", () => {
    const { lines, logger } = capture({ level: "fatal" });
    logger.error("m");
    logger.fatal("m");
    assert.equal(lines.length, 1);
  });

  it("pass their caller and name to child loggers", () => {
    const { lines, logger } = capture({ caller: "server" });
    logger.at("raft").named("e").named("f").info("m", { z: 3 });
    assert.equal(
      lines[0],
      '{"level":"info","ts":"2026-11-21T16:01:57.119721Z","logger":"e.f","caller":"raft","msg":"m","z":3}\n',
    );
  });

  it("can be silent", () => {
    assert.equal(silentLogger.at("raft").named("y").enabled("fatal"), false);
  });
});

describe("parseLogLevel", () => {
  it("accepts zap's level names", () => {
    assert.deepEqual(["debug", "INFO", "", "dpanic", "fatal", "Warn", "warning", "x"].map(parseLogLevel), [
      "debug",
      "info",
      "info",
      "dpanic",
      "fatal",
      "warn",
      "warn",
      undefined,
    ]);
  });
});

describe("sampling", () => {
  it("keeps the first 100 lines with a message in each second, and then one in 100", () => {
    const lines: string[] = [];
    let nowMs = 0;
    const logger = createLogger({ sink: { write: (line) => void lines.push(line) }, wallMs: () => nowMs });
    for (let count = 0; count < 1_000; count++) logger.at("auth").warn("frequent", { count });
    assert.equal(lines.length, 109);
    logger.warn("rare");
    nowMs = 1_000;
    logger.warn("frequent");
    assert.equal(lines.length, 111);
  });
});
