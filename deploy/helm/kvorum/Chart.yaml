apiVersion: v2
name: kvorum
description: A Redis-compatible key-value database with Raft replication and durable writes.
type: application
# tools/version.mjs sets both versions.
version: 0.7.0-dev
appVersion: 0.7.0-dev
kubeVersion: ">=1.27.0-0"
keywords: [database, key-value, raft, redis]
annotations:
  licenses: MIT
