# The names come from etcd, so buf's naming rules do not apply. `npm run gen` needs only the module path.
version: v2
modules:
  - path: proto
