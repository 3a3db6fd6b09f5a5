// Applications that write continuously through Sentinel clients, which are configured as in
// docs/guides/sentinel.md. Each numbers its writes, and records those that were acknowledged.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis, type RedisOptions } from "ioredis";
import { createSentinel } from "redis";
import type { Lab } from "../support/lab.ts";
import type { Program } from "../support/program.ts";

export const SENTINEL_PASSWORD = "secret";
const HOST = "127.0.0.1";
const WRITE_INTERVAL_MS = 50;

/** An acknowledged write or a completed job. The times are Unix times. */
export interface Acknowledgment {
  readonly number: number;
  readonly sentMs: number;
  readonly atMs: number;
}

/** A running writer, or the worker of a queue. */
export interface Application {
  readonly name: string;
  acknowledgments(): readonly Acknowledgment[];
  /** Returns the numbers of the writes that are stored. A worker has none of its own. */
  readonly stored?: (reader: Redis) => Promise<number[]>;
  stop(): Promise<unknown>;
}

/** Clients report each lost connection. The test judges them by their writes instead. */
function expectError(): void {}

function storedInSet(key: string): Application["stored"] {
  return async (reader) => (await reader.smembers(key)).map(Number);
}

function startWriter(
  name: string,
  write: (number: number) => Promise<unknown>,
  close: () => unknown,
  stored = storedInSet(name),
): Application {
  const all: Acknowledgment[] = [];
  const stopping = new AbortController();
  const loop = async (): Promise<void> => {
    for (let number = 1; !stopping.signal.aborted; number++) {
      const sentMs = Date.now();
      const [{ status }] = await Promise.allSettled([write(number)]);
      if (status === "fulfilled") all.push({ number, sentMs, atMs: Date.now() });
      await pause(WRITE_INTERVAL_MS);
    }
  };
  const running = loop();
  const stop = async (): Promise<void> => {
    stopping.abort();
    await running;
    await close();
  };
  return { name, acknowledgments: () => all, stored, stop };
}

function ioredisOptions(ports: readonly number[]): RedisOptions {
  return {
    sentinels: ports.map((port) => ({ host: HOST, port })),
    name: "mymaster",
    sentinelPassword: SENTINEL_PASSWORD,
    sentinelCommandTimeout: 1000,
    socketTimeout: 2000,
  };
}

/** In RESP2, the client detects a pause by its timeout, and in RESP3 by `+switch-master`. */
export function startIoredis(ports: readonly number[], protocol: 2 | 3): Application {
  const name = `ioredis RESP${protocol}`;
  const detector = { failoverDetector: true, disconnectTimeout: 200, socketTimeout: undefined };
  const client = new Redis({ ...ioredisOptions(ports), protocol, ...(protocol === 3 && detector) });
  client.on("error", expectError);
  if (protocol === 3) client.on("end", () => void client.connect().catch(expectError));
  const close = (): void => client.removeAllListeners("end").disconnect();
  return startWriter(name, (number) => client.sadd(name, number), close);
}

export async function startNodeRedis(ports: readonly number[], RESP: 2 | 3): Promise<Application> {
  const name = `node-redis RESP${RESP}`;
  const client = createSentinel({
    name: "mymaster",
    sentinelRootNodes: ports.map((port) => ({ host: HOST, port })),
    sentinelClientOptions: {
      password: SENTINEL_PASSWORD,
      pingInterval: 250,
      socket: { socketTimeout: 1000 },
    },
    RESP,
  });
  await client.on("error", expectError).connect();
  return startWriter(
    name,
    (number) => client.sAdd(name, `${number}`),
    () => client.destroy(),
  );
}

export function startBullMq(ports: readonly number[]): Application[] {
  const queue = new Queue("jobs", { connection: ioredisOptions(ports) }).on("error", expectError);
  const connection = { ...ioredisOptions(ports), socketTimeout: 12_000 };
  const worker = new Worker("jobs", async () => {}, { connection });
  const completed: Acknowledgment[] = [];
  worker.on("error", expectError).on("completed", ({ data, timestamp }) => {
    completed.push({ number: data.number, sentMs: timestamp, atMs: Date.now() });
  });
  const add = (number: number): Promise<unknown> =>
    queue.add("job", { number }, { jobId: `job-${number}` });
  const stored = async (reader: Redis): Promise<number[]> =>
    (await reader.keys("bull:jobs:job-*")).map((key) => Number(key.split("-")[1]));
  return [
    startWriter("BullMQ queue", add, () => queue.close(), stored),
    { name: "BullMQ worker", acknowledgments: () => completed, stop: () => worker.close(true) },
  ];
}

const COMMON = `
import itertools, os, sys, time
from redis.backoff import NoBackoff
from redis.retry import Retry
PORTS = [int(port) for port in os.environ["PORTS"].split(",")]
SENTINEL = {"password": "${SENTINEL_PASSWORD}", "socket_timeout": 1, "retry": Retry(NoBackoff(), 0)}

def report(name, number, sent):
    os.write(1, f"{name}|{number}|{sent * 1000:.0f}|{time.time() * 1000:.0f}\\n".encode())

def keep_writing(name, write):
    for number in itertools.count(1):
        sent = time.time()
        try:
            write(number)
            report(name, number, sent)
        except Exception as error:
            print(name, repr(error), file=sys.stderr)
        time.sleep(${WRITE_INTERVAL_MS / 1000})`;

const REDIS_PY = `${COMMON}

import threading
from redis.sentinel import Sentinel

def run(protocol):
    name = f"redis-py RESP{protocol}"
    addresses = [("${HOST}", port) for port in PORTS]
    # redis-py 7.4 cannot parse the RESP3 replies of any Sentinel, including those of Redis.
    sentinel = Sentinel(addresses, sentinel_kwargs=SENTINEL)
    client = sentinel.master_for("mymaster", socket_timeout=2, protocol=protocol)
    keep_writing(name, lambda number: client.sadd(name, number))

threading.Thread(target=run, args=[2]).start()
run(3)`;

/**
 * A Celery worker loses a task if the reply to its BRPOP is lost, with any server. So each task is
 * sent to a queue without a worker, in which none may be missing. The worker gets only every fourth
 * task, because it would fall behind on a busy machine with several shards.
 */
const CELERY = `${COMMON}

from celery import Celery
app = Celery("tasks", broker=";".join(f"sentinel://${HOST}:{port}" for port in PORTS))
app.conf.broker_transport_options = {
    "master_name": "mymaster",
    "sentinel_kwargs": SENTINEL,
    "socket_timeout": 2,
}

@app.task(name="note")
def note(number, sent):
    report("Celery worker", number, sent)

def send(number):
    for queue in ["kept"] if number % 4 else ["kept", "celery"]:
        note.apply_async([number, time.time()], queue=queue, task_id=str(number))

if __name__ == "__main__":
    keep_writing("Celery producer", send)`;

function reportedBy(program: Program, name: string, stored?: Application["stored"]): Application {
  const acknowledgments = (): Acknowledgment[] =>
    [...program.stdout.matchAll(new RegExp(`^${name}\\|(\\d+)\\|(\\d+)\\|(\\d+)\\n`, "gm"))].map(
      ([, number, sentMs, atMs]) => ({ number: +number!, sentMs: +sentMs!, atMs: +atMs! }),
    );
  return { name, acknowledgments, stored, stop: () => program.kill() };
}

/** Starts redis-py in both protocols, and Celery's producer and worker. */
export function startPython(lab: Lab, python: string, ports: readonly number[]): Application[] {
  const directory = lab.freshDirectory("tasks");
  writeFileSync(join(directory, "tasks.py"), CELERY);
  const environment = { PORTS: ports.join(), PYTHONPATH: directory, C_FORCE_ROOT: "1" };
  const start = (...words: string[]): Program => lab.start(python, words, environment);
  const writer = start("-c", REDIS_PY);
  const worker = start(..."-m celery -A tasks worker --pool solo --without-mingle".split(" "));
  const queued = async (reader: Redis): Promise<number[]> =>
    (await reader.lrange("kept", 0, -1)).map((text) => Number(JSON.parse(text).headers.id));
  return [
    ...["redis-py RESP2", "redis-py RESP3"].map((name) =>
      reportedBy(writer, name, storedInSet(name)),
    ),
    reportedBy(start("-m", "tasks"), "Celery producer", queued),
    reportedBy(worker, "Celery worker"),
  ];
}
