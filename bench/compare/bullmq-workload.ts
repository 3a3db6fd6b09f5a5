// The BullMQ workload: 50 callers add jobs, and then a worker with a concurrency of 50 runs them.
import { performance } from "node:perf_hooks";
import { Queue, Worker } from "bullmq";
import type { Histogram } from "../load/histogram.ts";
import type { Workload } from "./workload.ts";

const JOBS = 250;
const CONCURRENCY = 50;
const JOB = { text: "x".repeat(100) };

/** An operation is one job. The latency is that of adding it. */
export const bullMqWorkload: Workload = {
  name: "bullmq",
  title: "BullMQ jobs, fsync always",
  fsync: "always",
  nodes: 1,
  operations: JOBS,
  coldSlices: 16,
  excludes: ["kvrocks"],
  async open({ leaderPort: port }) {
    const connection = { host: "127.0.0.1", port, maxRetriesPerRequest: null };
    const queue = new Queue("jobs", { connection, defaultJobOptions: { removeOnComplete: true } });
    const options = { connection, concurrency: CONCURRENCY };
    const worker = new Worker("jobs", async () => {}, options);
    await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
    const add = async (latencies: Histogram): Promise<void> => {
      for (let job = 0; job < JOBS / CONCURRENCY; job++) {
        const startMs = performance.now();
        await queue.add("job", JOB);
        latencies.record((performance.now() - startMs) * 1000);
      }
    };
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
      async run(latencies) {
        await Promise.all(Array.from({ length: CONCURRENCY }, () => add(latencies)));
        await Promise.all([untilCompleted(), queue.resume()]);
      },
      async close() {
        await worker.close();
        await queue.close();
      },
    };
  },
};
