// A rejected WATCH guards nothing. A workload that ran its transaction anyway would report its own
// mistake as a database bug.
import { expect, test } from "vitest";
import type { Connection, Network } from "../../src/platform/network.ts";
import { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { BankWorkload } from "./bank.ts";
import { WorkloadClient } from "./client.ts";
import { StringWorkload } from "./strings.ts";
import type { Workload } from "./workload.ts";

const REPLIES: Readonly<Record<string, string>> = {
  WATCH: "-CLUSTERDOWN no leader\r\n",
  GET: "$3\r\n100\r\n",
  MULTI: "+OK\r\n",
};

/**
 * Returns a network whose server rejects every WATCH and accepts all other commands. It appends the
 * name of each command to `received`.
 */
function rejectingNetwork(received: string[]): Network {
  return {
    listen: () => Promise.reject(new Error("a client does not listen")),
    connect: async (_host, _port, _timeoutMs, accept) => {
      const connection = {
        write(bytes: Uint8Array): boolean {
          const lines = Buffer.from(bytes).toString("latin1").split("\r\n");
          const names = lines.flatMap((line, at) => (line.startsWith("*") ? [lines[at + 2]!] : []));
          received.push(...names);
          const reply = Buffer.from(names.map((name) => REPLIES[name] ?? "+OK\r\n").join(""));
          queueMicrotask(() => handler.onData(reply, new DataView(reply.buffer), reply.length));
          return true;
        },
        destroy: () => {},
      } as unknown as Connection;
      const handler = accept(connection);
      return connection;
    },
  };
}

const workloads: { name: string; load: Workload }[] = [
  {
    name: "compare-and-set",
    load: new StringWorkload({ name: "s", keys: 2, expiring: false, skewMs: 0 }),
  },
  { name: "transfers", load: new BankWorkload(3) },
];

test.each(workloads)("$name: runs no transaction after a rejected WATCH", async ({ load }) => {
  const received: string[] = [];
  const timers = { after: () => ({ cancel: () => {} }), soon: (run: () => void) => run() };
  const client = new WorkloadClient({
    process: { network: rejectingNetwork(received), scheduler: timers },
    random: new SimRandom(7),
    servers: () => [{ host: "server", port: 1 }],
    nowMs: () => 0,
    nextClientNumber: () => 1,
    replyTimeoutMs: 1_000,
    faultFreeId: () => null,
  });
  for (let step = 0; step < 200; step++) {
    if (await client.ensureConnected()) await load.step(client);
  }
  expect(received.filter((name) => name === "WATCH").length).toBeGreaterThan(5);
  // Reads within MULTI need no WATCH.
  const inTransactions = received.filter((_, at) => received[at - 1] === "MULTI");
  expect(inTransactions.filter((name) => name !== "GET")).toEqual([]);
});
