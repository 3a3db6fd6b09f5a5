// Workloads of queues and messages: BullMQ, the library's queue, consumer groups, and deliveries.
import { pipelineOf, PipelineConnection } from "../load/pipelines.ts";
import type { Histogram } from "../load/histogram.ts";
import { closedLoop } from "../load/loops.ts";
import type { Driver } from "../measure.ts";
import type { Server } from "../run.ts";
import { CLIENTS, DEPTH } from "./commands.ts";

const JOBS = 250;
const JOB = { text: "x".repeat(100) };
const STREAM_ENTRIES = 80;

async function addJobs(add: () => Promise<unknown>, latencies: Histogram): Promise<void> {
  const caller = async (): Promise<void> => {
    for (let job = 0; job < JOBS / CLIENTS; job++) await closedLoop([add], 0, latencies);
  };
  await Promise.all(Array.from({ length: CLIENTS }, caller));
}

/** 50 callers add jobs, and then a worker runs them. The latency is that of adding a job. */
export async function openBullMq({ port }: Server): Promise<Driver> {
  const { Queue, Worker } = await import("bullmq");
  const connection = { host: "127.0.0.1", port, maxRetriesPerRequest: null };
  const queue = new Queue("jobs", { connection, defaultJobOptions: { removeOnComplete: true } });
  const worker = new Worker("jobs", async () => {}, { connection, concurrency: CLIENTS });
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  const untilCompleted = (): Promise<void> =>
    new Promise((resolve, reject) => {
      let left = JOBS;
      worker.removeAllListeners("error").on("error", reject);
      worker.removeAllListeners("completed").on("completed", () => {
        if (--left === 0) resolve();
      });
    });
  return {
    prepare: () => queue.pause(),
    async run(_ms, latencies) {
      await addJobs(() => queue.add("job", JOB), latencies);
      await Promise.all([untilCompleted(), queue.resume()]);
      return JOBS;
    },
    close: () => Promise.all([worker.close(), queue.close()]),
  };
}

/** Runs the same jobs through `db.queue` on Kvorum, and through BullMQ on other products. */
export async function openQueue(server: Server): Promise<Driver> {
  if (server.product !== "kvorum") return openBullMq(server);
  const { connect } = await import("../../src/index.ts");
  const db = await connect(`kvorum://127.0.0.1:${server.port}`);
  const queue = db.queue("jobs");
  return {
    async run(_ms, latencies) {
      await addJobs(() => queue.add(JOB), latencies);
      let left = JOBS;
      const count = (): void => {
        if (--left === 0) void worker.stop();
      };
      const worker = queue.work(count, { concurrency: CLIENTS });
      await worker.ended;
      return JOBS;
    },
    close: () => db.close(),
  };
}

/** Each client reads and acknowledges the entries of its own stream. */
export async function openConsumers({ port }: Server): Promise<Driver> {
  const ids = Array.from({ length: STREAM_ENTRIES }, (_, at) => `1800000000000-${at}`);
  const connections = await PipelineConnection.open(port, CLIENTS, { integerMin: 1 });
  const clients = connections.map((connection, client) => {
    const key = `stream:${client}`;
    const fill = pipelineOf([
      ["XGROUP", "CREATE", key, "g", "0", "MKSTREAM"],
      ...ids.map((id) => ["XADD", key, id, "field", "x".repeat(16)]),
    ]);
    const all = ids.flatMap((id) => [
      ["XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", key, ">"],
      ["XACK", key, "g", id],
    ]);
    const pipelines = Array.from({ length: all.length / DEPTH }, () =>
      pipelineOf(all.splice(0, DEPTH)),
    );
    let exists = false;
    return {
      async refill() {
        if (exists) await connection.send(pipelineOf([["DEL", key]]));
        exists = true;
        await connection.send(fill);
      },
      async consume() {
        for (const pipeline of pipelines) await connection.send(pipeline);
      },
    };
  });
  return {
    prepare: () => Promise.all(clients.map((client) => client.refill())),
    async run() {
      await Promise.all(clients.map((client) => client.consume()));
      return CLIENTS * STREAM_ENTRIES;
    },
    close: () => connections.forEach((each) => each.close()),
  };
}

/** One client sends a message, and waits until all receivers have it. */
export interface Delivery {
  readonly send: string;
  /** The command that a receiver sends once. */
  readonly subscribe?: string;
  /** The command that a receiver sends for each message. */
  readonly receive?: string;
  readonly receivers: number;
}

export async function openDelivery({ port }: Server, delivery: Delivery): Promise<Driver> {
  const { send, subscribe = "PING", receive } = delivery;
  const connections = await PipelineConnection.open(port, 1 + delivery.receivers);
  const [sender, ...receivers] = connections;
  await Promise.all(receivers.map((each) => each.send(pipelineOf([subscribe.split(" ")]))));
  const message = pipelineOf([send.split(" ")]);
  const wait = { ...pipelineOf(receive === undefined ? [] : [receive.split(" ")]), replies: 1 };
  const call = (): Promise<unknown> =>
    Promise.all([...receivers.map((each) => each.send(wait)), sender!.send(message)]);
  return {
    run: (ms, latencies) => closedLoop([call], ms, latencies),
    close: () => connections.forEach((each) => each.close()),
  };
}
