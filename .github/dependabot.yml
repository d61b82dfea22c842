# The Go modules in test/tools are left out: they pin the versions of etcd and other tools that the suites compare with.
version: 2
updates:
  - package-ecosystem: npm
    directory: /
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      packages:
        patterns: ["*"]
        update-types: [minor, patch]
  - package-ecosystem: npm
    directory: /scripts/docs
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
