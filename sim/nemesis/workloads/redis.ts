// Runs the equivalence workload with Redis 8.8 as its reference. The documented differences that it
// allows are named in sim/equivalence/redis-subset.ts and sim/equivalence/normalize.ts.
import { newerPeer, RedisServer } from "../../../test/support/redis-server.ts";
import type { ReferenceConnection } from "../../equivalence/comparison.ts";
import { EquivalenceWorkload } from "../../equivalence/workload.ts";
import { WorkloadConnection } from "../../workloads/connection.ts";
import type { NemesisContext, Task } from "../context.ts";
import { WorkloadPool } from "./pool.ts";

const LOAD = { clients: 4, thinkMs: [0, 10] } as const;
const TIMEOUT_MS = 60_000;
/** Allows values on both sides of the sizes at which real nodes store or send them differently. */
const PIPELINE_BYTES_MAX = 300_000;

export function hasRedis(): boolean {
  return newerPeer("redis-server") !== null;
}

export function redisComparison(context: NemesisContext): Task {
  let redis: Promise<RedisServer> | null = null;
  const connect = async (): Promise<ReferenceConnection> => {
    const { port } = await (redis ??= RedisServer.start(
      context.lab,
      [],
      newerPeer("redis-server")!,
    ));
    const connection = new WorkloadConnection(context.clients.process);
    await connection.connect("127.0.0.1", port, TIMEOUT_MS);
    const send: ReferenceConnection["send"] = async (commands) => {
      const replies = await connection.send(commands, TIMEOUT_MS);
      if (replies === null) throw new Error("Redis did not reply");
      return replies;
    };
    return { send, close: () => connection.close() };
  };
  const options = { pipelineBytesMax: PIPELINE_BYTES_MAX };
  return new WorkloadPool(context, LOAD, () => [
    new EquivalenceWorkload({ dialect: "redis", connect }, options),
  ]);
}
