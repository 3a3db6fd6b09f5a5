// What two servers are and hold, looked at before an import begins.
import { DbError } from "../../base/errors.ts";
import type { ClientAddress } from "../../client/resp-client.ts";
import { readInfo } from "../replies.ts";
import { withAddress } from "../connect-flags.ts";

/** What a server says of itself. */
export interface Survey {
  /** `Redis 7.2.4`. */
  readonly title: string;
  /** Another one after each start of the server. */
  readonly runId: string;
  /** Of a Kvorum; else null. */
  readonly clusterId: string | null;
  /** A node of a Redis Cluster, which holds only a part of the keys. */
  readonly isPart: boolean;
  /** Number of keys by database; empty ones are missing. */
  readonly keys: ReadonlyMap<number, number>;
  /** What all keys take in its memory, about; 0 when it does not say. */
  readonly bytes: number;
}

/** Looks at source and target. @throws DbError as for each, and when they are one. */
export async function surveyBoth(
  plan: Record<"source" | "target", ClientAddress>,
): Promise<[Survey, Survey]> {
  const [source, target] = [await surveySource(plan.source), await surveyTarget(plan.target)];
  if (source.clusterId !== target.clusterId) return [source, target];
  const advice = "name the source behind redis://, and the target with -h and -p";
  throw new DbError("REFUSED", `${nameOf(plan.source)} is the target's own cluster: ${advice}`);
}

/** Looks at Redis, or a Kvorum in its place. @throws DbError when it is not reached, or refuses. */
export async function surveySource(address: ClientAddress): Promise<Survey> {
  const fields = await fieldsOf("Redis", address);
  if (fields.has("kvorum_version")) return ofKvorum(fields);
  const name = fields.get("server_name") === "valkey" ? "Valkey" : "Redis";
  const version = fields.get("valkey_version") ?? fields.get("redis_version") ?? "";
  const isPart = fields.get("cluster_enabled") === "1";
  const title = `${name} ${version}`.trim();
  const bytes = Number(fields.get("used_memory_dataset") ?? 0);
  const runId = fields.get("run_id") ?? "";
  return { title, runId, clusterId: null, isPart, keys: keysOf(fields), bytes };
}

/** Looks at Kvorum. @throws DbError when it cannot be reached, refuses, or is something else. */
export async function surveyTarget(address: ClientAddress): Promise<Survey> {
  const fields = await fieldsOf("Kvorum", address);
  if (!fields.has("kvorum_version")) {
    const advice = "say with -h and -p where Kvorum is";
    throw new DbError("REFUSED", `${nameOf(address)} is no Kvorum: ${advice}`);
  }
  return ofKvorum(fields);
}

function ofKvorum(fields: ReadonlyMap<string, string>): Survey {
  const title = `Kvorum ${fields.get("kvorum_version")}`;
  const runId = fields.get("run_id") ?? "";
  const clusterId = fields.get("cluster_id") ?? runId;
  return { title, runId, clusterId, isPart: false, keys: keysOf(fields), bytes: 0 };
}

/** See {@link Survey.runId}. */
export async function runIdOf(address: ClientAddress): Promise<string> {
  return (await fieldsOf("Redis", address)).get("run_id") ?? "";
}

/** `127.0.0.1:6379`. */
export function nameOf({ host, port }: ClientAddress): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

async function fieldsOf(name: string, address: ClientAddress): Promise<Map<string, string>> {
  try {
    return await withAddress(address, (client) => readInfo(client));
  } catch (error) {
    // Such as one of TLS, when a certificate is wanted.
    if (!(error instanceof Error)) throw error;
    const code = error instanceof DbError ? error.code : "DISCONNECTED";
    throw new DbError(code, `${name}: ${error.message.trim()}`);
  }
}

function keysOf(fields: ReadonlyMap<string, string>): Map<number, number> {
  const keys = new Map<number, number>();
  for (const [name, value] of fields) {
    const database = /^db(\d+)$/.exec(name)?.[1];
    const count = /^keys=(\d+)/.exec(value)?.[1];
    if (database !== undefined && count !== undefined) keys.set(Number(database), Number(count));
  }
  return keys;
}
