// The preStop hook. If the pod is removed by a scale-down, the hook decommissions its node. If the
// pod will be restarted, the hook waits while the cluster cannot spare its node.
// Kubernetes does not pass the reason to the hook, so the hook queries the Kubernetes API.
// Arguments: the service account directory, then the flags that connect `kvorum` to this node.
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { get } from "node:https";
import { json } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";

const ASKINGS_MAX = 30;
const ANSWER_MS_MAX = 5_000;
const PAUSE_MS = 1_000;
const REPORT_MS_MAX = 20_000;
const QUORUM_PAUSE_MS = 3_000;

const [account, ...flags] = process.argv.slice(2);
const { POD_NAME, POD_NAMESPACE, FOUNDERS } = process.env;
const [, set, ordinal] = /^(.+)-(\d+)$/.exec(POD_NAME);

/** Returns the desired number of pods, or 0 if the StatefulSet was deleted. */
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

async function replicas() {
  for (let asking = 1; ; asking++) {
    try {
      return await readReplicas();
    } catch (error) {
      if (asking === ASKINGS_MAX) throw error;
      await pause(PAUSE_MS);
    }
  }
}

async function isScaledAway() {
  const count = await replicas();
  // Scaling to zero shuts the cluster down, and it must come back with the same members.
  return count > 0 && Number(ordinal) >= count;
}

/** Whether stopping this node would make one of the cluster's problems worse. */
function isNeeded() {
  const words = ["cli", ...flags, "INFO", "report"];
  const { stdout } = spawnSync("bin/kvorum", words, { encoding: "utf8", timeout: REPORT_MS_MAX });
  const report = /^report:(.+)$/m.exec(stdout ?? "")?.[1];
  // A node that is unresponsive or still starting does not contribute to a quorum.
  if (report === undefined) return false;
  const { nodeId, problems } = JSON.parse(report);
  return problems.some(({ neededNodes }) => neededNodes.includes(nodeId));
}

/** A pod that is removed by a scale-down does not wait, because other pods may never return. */
async function waitForOtherNodes() {
  while (isNeeded() && Number(ordinal) < (await replicas())) await pause(QUORUM_PAUSE_MS);
}

function node(...words) {
  return spawnSync("bin/kvorum", ["node", ...words, "--yes", ...flags], { stdio: "inherit" })
    .status;
}

/** @returns The exit code. Retries are limited only by the termination grace period. */
async function main() {
  await waitForOtherNodes();
  if (Number(ordinal) < Number(FOUNDERS) || !(await isScaledAway())) return 0;
  do {
    if (node("decommission") === 0) return 0;
    await pause(PAUSE_MS);
  } while (await isScaledAway());
  // The scale-down was reverted, so the node must not come back drained.
  return node("drain", "--undo") ?? 1;
}

process.exit(await main());
