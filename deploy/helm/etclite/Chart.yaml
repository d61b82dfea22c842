apiVersion: v2
name: etclite
description: An etcd v3-compatible key-value store, deployed as a cluster for applications
type: application
# The chart has the same version as the binary.
version: 0.6.0
appVersion: 0.6.0
keywords: [etcd, key-value]
