/**
 * The product files that only a suite can reach. The report lists them separately, and does not run these
 * suites.
 */

export interface SuiteOnly {
  /** The arguments of `npm run suite`. */
  readonly suite: string;
  /** What the `*.test.ts` files lack. */
  readonly needs: string;
  /** Path prefixes. */
  readonly paths: readonly string[];
}

export const suiteOnly: readonly SuiteOnly[] = [
  { suite: "browser", needs: "a browser", paths: ["src/console/"] },
  {
    suite: "postgres",
    needs: "PostgreSQL",
    paths: [
      "src/cmd/etcdutl/mark-restored.ts",
      "src/cmd/etcdutl/restore-shared-log.ts",
      "src/member/shared-log/shared-host.ts",
      "src/replication/shared-log/open-store.ts",
      "src/replication/shared-log/postgres/",
    ],
  },
  { suite: "systemd", needs: "root and systemd", paths: ["src/cmd/init/service-access.ts"] },
  { suite: "hosts", needs: "several hosts", paths: ["src/cmd/init/leave.ts"] },
  { suite: "package", needs: "the built npm package", paths: ["src/cmd/npm/", "src/cmd/package-"] },
];
