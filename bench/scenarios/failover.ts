// Kills the leader under load, measures the time until a write is acknowledged again, and checks
// that no acknowledged write is lost.
import { Failover } from "../../test/support/failover.ts";
import { RespConnection, withDeadline } from "../../test/support/resp-connection.ts";
import { EtcdClient } from "../load/etcd-client.ts";
import { repeated, type Sample } from "../measure.ts";
import { SECONDS } from "../report/results.ts";
import type { Run, Scenario, Server } from "../run.ts";
import { pause, until } from "../servers/children.ts";
import { withEtcd } from "../servers/etcd.ts";
import { request } from "../servers/resp-control.ts";

const WRITERS = 12;
const WRITE_PACE_MS = 5;
/** After this time without a reply, a client abandons its write and tries the next node. */
const WRITE_TIMEOUT_MS = 250;
/** The load runs for one to two times this long, so that kills hit different points of it. */
const KILL_DELAY_MS = 400;

/** Clients that write new keys, and switch to the next node after a failure. */
class Writers {
  readonly acknowledged: { key: string; sentMs: number; repliedMs: number }[] = [];
  readonly #running: Promise<void>[];
  #keys = 0;
  #isStopped = false;

  constructor(server: Server, prefix: string) {
    this.#running = Array.from({ length: WRITERS }, (_, at) => this.#run(server, prefix, at));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#running);
  }

  async #run({ product, ports }: Server, prefix: string, first: number): Promise<void> {
    const connector = product === "etcd" ? EtcdClient : RespConnection;
    const client = new Failover<EtcdClient | RespConnection>(connector, ports, first);
    while (!this.#isStopped) {
      try {
        await client.with((connection) => this.#write(connection, `${prefix}${this.#keys++}`));
      } catch {
        // The node is down or has no leader. The write was not acknowledged, so it may be lost.
      }
      await pause(WRITE_PACE_MS);
    }
    client.close();
  }

  async #write(client: EtcdClient | RespConnection, key: string): Promise<void> {
    const sentMs = performance.now();
    const write =
      client instanceof EtcdClient ? client.put(key, key) : client.request("SET", key, key);
    await withDeadline<unknown>(write, WRITE_TIMEOUT_MS, "no reply");
    this.acknowledged.push({ key, sentMs, repliedMs: performance.now() });
  }
}

async function keysWithPrefix(server: Server, prefix: string): Promise<string[]> {
  const port = await server.leaderPort();
  if (server.product === "etcd") return withEtcd(port, (client) => client.keysWithPrefix(prefix));
  return (await request(port, "KEYS", `${prefix}*`)) as string[];
}

async function killLeader(server: Server, _run: Run, round: number): Promise<Sample> {
  const prefix = `failover:${round}:`;
  const writers = new Writers(server, prefix);
  try {
    await pause(KILL_DELAY_MS * (1 + Math.random()));
    const leader = server.ports.indexOf(await server.leaderPort());
    const killedMs = performance.now();
    await server.kill(leader);
    // An earlier write may still have reached the old leader.
    const goneMs = performance.now();
    const resumedMs = (): number | undefined =>
      writers.acknowledged.find(({ sentMs }) => sentMs >= goneMs)?.repliedMs;
    await until("a write is acknowledged", [], async () => resumedMs() !== undefined);
    await writers.stop();
    server.launch(leader);
    const existing = new Set(await keysWithPrefix(server, prefix));
    const lost = writers.acknowledged.filter(({ key }) => !existing.has(key));
    if (lost.length > 0) throw new Error(`${server.name} lost ${lost.length} acknowledged writes`);
    return { [SECONDS]: (resumedMs()! - killedMs) / 1000 };
  } finally {
    await writers.stop();
  }
}

export const failover: Scenario = repeated({
  name: "failover",
  title: "Seconds until writes resume",
  fixture: { fsync: "always", nodes: 3 },
  peers: ["etcd"],
  rounds: 7,
  sample: killLeader,
});
