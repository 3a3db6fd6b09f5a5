// Helpers for simulated machines that take backups, and for machines that run a restored backup.
import type { BackupDirectory } from "../../src/backup/backup-directory.ts";
import type { ConnectToNode, BackupConnection } from "../../src/backup/source-nodes.ts";
import { restore, type BackupRestoreOptions } from "../../src/backup/restore.ts";
import { DbError } from "../../src/base/errors.ts";
import { limits } from "../../src/base/limits/limits.ts";
import { SLOT_COUNT } from "../../src/base/slot.ts";
import type { Engine } from "../../src/cluster/node-environment.ts";
import type { SimHost } from "../../src/platform/simulated/sim-host.ts";
import type { SimProcess } from "../../src/platform/simulated/sim-process.ts";
import { MessageFaults } from "../../src/transport/testing/message-faults.ts";
import { WorkloadConnection } from "../workloads/connection.ts";
import { internalsOf } from "../../src/replica/testing/internals.ts";
import { Machine } from "./machine.ts";
import { CLIENT_PORT, DATA_DIRECTORY, type ServerKnobs } from "./server.ts";

const CONNECT_MS_MAX = 1_000;
const REPLY_TIMEOUT_MS = 5_000;

/**
 * Returns the function with which a backup that runs in `process` connects to nodes.
 *
 * @param defaultHost The machine to connect to if the backup does not specify an address.
 * @param waitsForShards Whether to extend the reply timeout. `KV.BACKUP CUT` asks all shards for a
 *   consistent cut, and if one has no quorum, the node replies only after it has timed out on that
 *   shard.
 */
export function backupConnector(
  process: SimProcess,
  defaultHost: string,
  waitsForShards = false,
): ConnectToNode {
  const replyTimeoutMs = REPLY_TIMEOUT_MS + (waitsForShards ? 2 * limits.txnStepMsMax : 0);
  return async (address) => {
    const connection = new WorkloadConnection(process);
    if (!(await connection.connect(address?.host ?? defaultHost, CLIENT_PORT, CONNECT_MS_MAX))) {
      throw new DbError("CONNECT_FAILED", "no server accepted the connection");
    }
    const call: BackupConnection["call"] = async (...words) => {
      const reply = (await connection.send([words], replyTimeoutMs))?.[0];
      if (reply === undefined) throw new DbError("DISCONNECTED", "no reply");
      return reply;
    };
    return { call, close: () => connection.close() };
  };
}

/** Restores a single node on an empty host, cuts the host's power, and starts a server on it. */
export async function startRestored(
  host: SimHost,
  directory: BackupDirectory,
  options: Pick<BackupRestoreOptions, "atMs" | "shiftsExpiries">,
  knobs: ServerKnobs,
  onEnd: (error: Error) => void,
): Promise<Machine> {
  const { disk, clock, scheduler, random } = host.start();
  const on = { disk, clock, scheduler, random, cacheBytes: 1 };
  const { engine } = await restore(on, directory, {
    ...options,
    directory: DATA_DIRECTORY,
    nodes: 1,
  });
  return startOnDirectory(host, engine, knobs, onEnd);
}

/** Cuts the power of a host that has a new data directory, and starts a server on it. */
export function startOnDirectory(
  host: SimHost,
  engine: Engine,
  knobs: ServerKnobs,
  onEnd: (error: Error) => void,
): Machine {
  host.powerCut();
  const onDisk = engine === "disk" ? "all" : "none";
  const setting = {
    knobs: { ...knobs, onDisk },
    messages: new MessageFaults(host.random),
  } as const;
  const machine = new Machine(0, host, setting, {
    onLine: () => {},
    onTerminating: () => {},
    onExit: (_machine, { error }) => onEnd(error),
  });
  machine.start();
  return machine;
}

/** Whether every slot belongs to exactly one shard of a single-node cluster, and none is locked. */
export function hasSettledSlots({ server }: Machine): boolean {
  const shards = [...(server?.cluster.node.shards.values() ?? [])];
  const owned = shards.map(({ replica }) => internalsOf(replica).applier.keyspace.ownership);
  const count = owned.reduce((sum, each) => sum + each.count, 0);
  if (count !== SLOT_COUNT || owned.some((each) => each.hasLocks)) return false;
  return new Set(owned.flatMap((each) => Array.from(each.slots))).size === SLOT_COUNT;
}
