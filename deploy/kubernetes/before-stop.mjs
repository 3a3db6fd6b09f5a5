// The hook before a pod is stopped: its node leaves the cluster if the pod is scaled away, and
// stays a member if it will come back. Kubernetes does not tell a pod which it is, so it asks.
// Arguments: the folder of the service account, then flags by which `kvorum` reaches this node.
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { get } from "node:https";
import { json } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";

const ASKINGS_MAX = 30;
const ANSWER_MS_MAX = 5_000;
const PAUSE_MS = 1_000;

const [account, ...flags] = process.argv.slice(2);
const { POD_NAME, POD_NAMESPACE, FOUNDERS } = process.env;
const [, set, ordinal] = /^(.+)-(\d+)$/.exec(POD_NAME);

/** How many pods there shall be; 0 also when the StatefulSet was deleted. */
async function readReplicas() {
  const request = get({
    host: process.env.KUBERNETES_SERVICE_HOST,
    port: process.env.KUBERNETES_SERVICE_PORT,
    path: `/apis/apps/v1/namespaces/${POD_NAMESPACE}/statefulsets/${set}/scale`,
    ca: readFileSync(`${account}/ca.crt`),
    headers: { authorization: `Bearer ${readFileSync(`${account}/token`, "utf8").trim()}` },
    signal: AbortSignal.timeout(ANSWER_MS_MAX),
  });
  const [response] = await once(request, "response");
  const body = await json(response);
  if (response.statusCode === 404) return 0;
  if (response.statusCode !== 200) throw new Error(`${response.statusCode}: ${body.message}`);
  return body.spec.replicas ?? 0;
}

async function isScaledAway() {
  for (let asking = 1; ; asking++) {
    try {
      const replicas = await readReplicas();
      // With none the cluster is switched off, and shall come back as it is.
      return replicas > 0 && Number(ordinal) >= replicas;
    } catch (error) {
      if (asking === ASKINGS_MAX) throw error;
      await pause(PAUSE_MS);
    }
  }
}

function node(...words) {
  return spawnSync("bin/kvorum", ["node", ...words, "--yes", ...flags], { stdio: "inherit" })
    .status;
}

/** @returns The exit code. The grace period ends what never succeeds. */
async function main() {
  if (Number(ordinal) < Number(FOUNDERS) || !(await isScaledAway())) return 0;
  do {
    if (node("leave") === 0) return 0;
    await pause(PAUSE_MS);
  } while (await isScaledAway());
  // It is wanted again, and shall not come back as one that is emptied.
  return node("drain", "--undo") ?? 1;
}

process.exit(await main());
