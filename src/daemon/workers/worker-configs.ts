// Derives the configuration of each node of `--workers N`. The workers share the client port, and
// have their own other ports and data directories.
import { randomBytes } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { DbError } from "../../base/errors.ts";
import { PORT_MAX } from "../../bootstrap/node-config.ts";
import { IDENTITY_FILE } from "../../cluster/data-dir/identity.ts";
import type { ServerConfig } from "../config/server-config.ts";

const SECRET_BYTES = 32;
/** The data subdirectories of workers 2 and up. Worker 1 uses the data directory itself. */
const WORKER_DIRECTORY = /^worker-(\d+)$/;

/**
 * Returns the configurations of the workers in order. Worker 1 is the node that would run without
 * `--workers`, so that workers can be added to an existing node and removed again.
 *
 * @throws DbError `BAD_CONFIG` if there is data of more workers, or a required secret is missing.
 */
export function workerConfigs(given: ServerConfig): ServerConfig[] {
  const { workers, port, peerPort, httpPort, clusterPort, announce, mappedPorts } = given;
  requireAllWorkers(given);
  if (workers === 1) return [given];
  if ([port, peerPort, httpPort].includes(0)) {
    throw new DbError(
      "BAD_CONFIG",
      "--workers requires fixed ports (not 0), because the workers use consecutive port numbers",
    );
  }
  requireFreeSentinelPort(given);
  const hostLabel = given.hostLabel || announce;
  const { client, peer, http, cluster } = mappedPorts;
  if (Math.max(peer, http, cluster) + workers - 1 > PORT_MAX) {
    const text = `the workers announce consecutive ports, which would exceed ${PORT_MAX}`;
    throw new DbError("BAD_CONFIG", `${text}. Announce lower ports`);
  }
  const first = { host: announce, port: peer || peerPort };
  const shared = {
    ...given,
    hostLabel,
    secret: secretOf(given),
    maxMemoryBytes: Math.ceil(given.maxMemoryBytes / workers),
    stopWithStdin: false,
  };
  return Array.from({ length: workers }, (_, at): ServerConfig => {
    const own = {
      ...shared,
      worker: at + 1,
      peerPort: peerPort + at,
      httpPort: httpPort + at,
      clusterPort: (clusterPort || port + 1) + at,
      mappedPorts: {
        client,
        peer: peer && peer + at,
        http: http && http + at,
        cluster: cluster && cluster + at,
      },
    };
    if (at === 0) return hasLostData(given.data) ? joiningWorkers(own) : own;
    const data = join(given.data, `worker-${at + 1}`);
    // A host needs only one Sentinel, because its workers share their client address.
    return { ...own, data, join: [first, ...given.join], bootstrapExpect: 0, sentinel: null };
  });
}

/** Whether worker 1 has no data, although other workers show that a cluster exists. */
function hasLostData(data: string): boolean {
  return !existsSync(join(data, IDENTITY_FILE)) && workerDirectories(data).size > 0;
}

/** Makes worker 1 join through the workers that have data, instead of creating a cluster. */
function joiningWorkers(first: ServerConfig): ServerConfig {
  const { data, announce: host, mappedPorts, peerPort } = first;
  const others = [...workerDirectories(data).keys()].map((number) => ({
    host,
    port: (mappedPorts.peer || peerPort) + number - 1,
  }));
  return { ...first, join: [...others, ...first.join], bootstrapExpect: 0 };
}

function requireFreeSentinelPort(config: ServerConfig): void {
  const { sentinel, workers, port, peerPort, httpPort, clusterPort } = config;
  if (sentinel === null) return;
  for (const first of [peerPort, httpPort, clusterPort || port + 1]) {
    const last = first + workers - 1;
    if (sentinel.port < first || sentinel.port > last) continue;
    throw new DbError(
      "BAD_CONFIG",
      `the workers use ports ${first} to ${last}. Choose a --sentinel-port outside this range`,
    );
  }
}

/**
 * Returns the cluster secret, without which no worker could join once users have passwords. If none
 * is set, one is generated, except with `--join`, where other hosts must have the same secret.
 */
function secretOf({ secret, join: seeds }: ServerConfig): Uint8Array {
  if (secret.length > 0) return secret;
  if (seeds.length === 0) return randomBytes(SECRET_BYTES);
  throw new DbError(
    "BAD_CONFIG",
    "--workers with --join requires a cluster secret. Give all nodes the same " +
      "--cluster-secret-file (or KVORUM_CLUSTER_SECRET). To generate one, " +
      "run `openssl rand -hex 32`",
  );
}

/** Returns the existing data directories of workers 2 and up, by worker number. */
export function workerDirectories(data: string): ReadonlyMap<number, string> {
  const names = existsSync(data) ? readdirSync(data) : [];
  const numbers = names
    .map((name) => Number(WORKER_DIRECTORY.exec(name)?.[1] ?? 0))
    .filter(Boolean);
  const directories = numbers.map((number) => [number, join(data, `worker-${number}`)] as const);
  return new Map(directories.filter(([, directory]) => existsSync(join(directory, IDENTITY_FILE))));
}

/**
 * Rejects too few workers, because one that is not started may have the only replica of some data.
 */
function requireAllWorkers({ data, workers }: ServerConfig): void {
  const left = [...workerDirectories(data)].filter(([number]) => number > workers);
  if (left.length === 0) return;
  const directories = left.map(([, directory]) => directory).join(", ");
  const most = Math.max(...left.map(([number]) => number));
  throw new DbError(
    "BAD_CONFIG",
    `found the data of more workers in ${directories}. Start with --workers ${most}. ` +
      "To run fewer workers, first decommission their nodes (kvorum node decommission) " +
      "and delete their directories",
  );
}
