/** `npm run suite -- browser` runs Chromium and Firefox against the server. */
import { join } from "node:path";
import { Report } from "../../framework/report.ts";
import { keepScratchDirs } from "../../framework/scratch.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { checkApiServer } from "./api-server.ts";
import { launchChromium } from "./chromium.ts";
import { checkConsole } from "./console.ts";
import { checkCurrentState } from "./current-state.ts";
import { checkExactActions } from "./exact-actions.ts";
import { checkFaults } from "./faults.ts";
import { checkFirefox } from "./firefox.ts";
import { checkLargeStore } from "./large-store.ts";
import { checkLeases } from "./leases.ts";
import { checkMaintenance } from "./maintenance.ts";
import { checkMutualTls } from "./mutual-tls.ts";
import { checkPrefixes } from "./prefixes.ts";
import { checkProtocols } from "./protocols.ts";
import { checkRepeatedUndo } from "./repeated-undo.ts";
import { checkReverseProxy } from "./reverse-proxy.ts";
import { checkSeenWrites } from "./seen-writes.ts";
import { checkSessions } from "./sessions.ts";
import { checkSharedLog } from "./shared-log.ts";
import { checkUndo } from "./undo.ts";
import { checkUnknowns } from "./unknowns.ts";
import { checkWithoutQuorum } from "./without-quorum.ts";
import { checkWitness } from "./witness.ts";

const { options, binary, dir } = setUpSuite(
  "browser",
  { only: { type: "string" }, pictures: { type: "string" }, "kube-bin": { type: "string" } },
  `  --only REGEX    run the checks whose names match
  --pictures PATH directory for screenshots (default: the temporary directory)
  --kube-bin DIR  directory with kube-apiserver (default: build Kubernetes, which is slow the first time)`,
);

const report = new Report({ filter: options.only === undefined ? undefined : new RegExp(options.only) });
const browser = await launchChromium();
const suite = { browser, binary, dir, report };
await checkProtocols(suite);
const pictures = options.pictures ?? join(dir, "pictures");
await checkConsole({ ...suite, pictures });
await checkLeases({ ...suite, pictures });
await checkPrefixes({ ...suite, pictures });
await checkUndo({ ...suite, pictures });
await checkRepeatedUndo({ ...suite, pictures });
await checkExactActions({ ...suite, pictures });
await checkSeenWrites({ ...suite, pictures });
await checkSessions({ ...suite, pictures });
await checkCurrentState({ ...suite, pictures });
await checkUnknowns({ ...suite, pictures });
await checkLargeStore({ ...suite, pictures });
await checkFirefox({ ...suite, pictures });
await checkApiServer({ ...suite, pictures }, options["kube-bin"]);
await checkWithoutQuorum({ ...suite, pictures });
await checkSharedLog({ ...suite, pictures });
await checkWitness({ ...suite, pictures });
await checkFaults({ ...suite, pictures });
await checkMaintenance({ ...suite, pictures });
await checkMutualTls({ ...suite, pictures });
await checkReverseProxy({ ...suite, pictures });
await browser.close();
if (report.failures.length > 0) keepScratchDirs();
report.finish();
