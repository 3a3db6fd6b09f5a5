// The connection from a node of a simulated standby cluster to its primary cluster.
import { DbError } from "../../src/base/errors.ts";
import type { PrimaryAddress, PrimaryConnection } from "../../src/server/core/server-options.ts";
import { type ClientProcess, WorkloadConnection } from "../workloads/connection.ts";

const TIMEOUT_MS = 10_000;

/** @throws DbError if the node cannot be reached. */
export async function connectToPrimary(
  process: ClientProcess,
  to: PrimaryAddress,
): Promise<PrimaryConnection> {
  const connection = new WorkloadConnection(process);
  if (!(await connection.connect(to.host, to.port, TIMEOUT_MS))) {
    throw new DbError("UNREACHABLE", `cannot connect to ${to.host}`);
  }
  return {
    async send(words) {
      const texts = words.map((word) => Buffer.from(word).toString("latin1"));
      const replies = await connection.send([texts], TIMEOUT_MS);
      if (replies === null) throw new DbError("DISCONNECTED", "no reply");
      return replies[0]!;
    },
    close: () => connection.close(),
  };
}
