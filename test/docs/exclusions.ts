// The blocks of the manual that do not run, with the reasons. Identify a block by the text that
// prevents it from running, so that the entry becomes stale and fails when that text is removed.
import type { BlockTable } from "./blocks.ts";

const DOCKER = "needs Docker";
const KUBERNETES = "needs Kubernetes";
const ROOT = "needs root or systemd";
const HOSTS = "needs other hosts";
const OTHER_PROGRAM = "configures another program";
const NOT_CODE = "is a synopsis or a formula";
const TEST_RUNNER = "runs in its test runner in test/package/test-runners.test.ts";
const FRESH_CLONE = "runs in a fresh clone in test/cluster/quick-start.timed.test.ts";
const OTHER_LANGUAGE = "runs in test/docs/languages.release.test.ts";
const NO_CLIENT = "needs a client that neither Debian nor conda-forge has";

export const EXCLUSIONS: BlockTable<string> = {
  "README.md": { "npm start": FRESH_CLONE, "bin/kvorum dev": FRESH_CLONE },
  "docs/getting-started/docker.md": {
    "docker build": DOCKER,
    "image: kvorum:redis": "test/image runs such services",
    "docker run": DOCKER,
    "docker compose": DOCKER,
    "s3://BUCKET/PREFIX": DOCKER,
  },
  "docs/getting-started/installation.md": { "scp ": HOSTS },
  "docs/getting-started/quickstart.md": { "npm start": FRESH_CLONE },
  "docs/guides/locks-and-rate-limits.md": { "[quantity]": NOT_CODE },
  "docs/guides/nodejs-library.md": {
    'from "unstorage"': "needs unstorage, which is not a development dependency",
    "--banner:js": OTHER_PROGRAM,
  },
  "docs/guides/other-languages.md": {
    "redis.exceptions": OTHER_LANGUAGE,
    "package main": OTHER_LANGUAGE,
    'require "redis"': OTHER_LANGUAGE,
    "<?php": OTHER_LANGUAGE,
    "redis.clients.jedis": NO_CLIENT,
    "StackExchange.Redis": NO_CLIENT,
  },
  "docs/guides/pubsub.md": { proxy_pass: OTHER_PROGRAM },
  "docs/guides/testing.md": {
    "vi.useFakeTimers": TEST_RUNNER,
    "jest.useFakeTimers": TEST_RUNNER,
    "mock.timers.enable": TEST_RUNNER,
  },
  "docs/operations/backup-and-restore.md": { "sudo mkdir": ROOT, "sudo systemctl": ROOT },
  "docs/operations/deployment.md": {
    sudoedit: ROOT,
    "sudo systemctl": ROOT,
    "--join 10.0.0.1": HOSTS,
    "--announce db.example.com": HOSTS,
  },
  "docs/operations/disaster-recovery.md": { "shard abandon 2 --from": HOSTS },
  "docs/operations/kubernetes.md": {
    "docker push": DOCKER,
    "image:": KUBERNETES,
    "antiAffinity:": KUBERNETES,
    "helm upgrade --install": KUBERNETES,
    "kubectl create secret generic kvorum-auth": KUBERNETES,
    "podSecurityContext:": KUBERNETES,
    "kubectl create secret generic kvorum-s3": KUBERNETES,
    "credentialsSecret:": KUBERNETES,
    "dependencies:": KUBERNETES,
    "restore:": KUBERNETES,
    "helm install": KUBERNETES,
    "helm upgrade kvorum": KUBERNETES,
    "serviceMonitor:": KUBERNETES,
  },
  "docs/operations/monitoring.md": { scrape_configs: OTHER_PROGRAM },
  "docs/operations/sizing.md": { "÷": NOT_CODE },
  "docs/operations/tls.md": {
    "sudo install": ROOT,
    LoadCredential: ROOT,
    "/run/credentials": ROOT,
  },
  "docs/operations/upgrades.md": { "sudo systemctl": ROOT },
};
