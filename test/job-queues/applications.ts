// A producer and a worker for each job queue library, with the library's default keys and options.
//
// The variables PORT, JOB_BYTES and CONTROL configure them. A producer adds numbered jobs until it
// has added as many as the size of the file CONTROL/wanted, and prints "added N" for each. A worker
// prints "done N BYTES" for each job, and is slow for as long as the file CONTROL/slow exists.
import { createRequire } from "node:module";

/** Debian's packages are installed for this interpreter. */
const PYTHON = "/usr/bin/python3";
const BULLMQ = createRequire(import.meta.url).resolve("bullmq");
const SLOW_JOB_SECONDS = 0.5;
const POLL_SECONDS = 0.05;

/** An application whose source is one file. */
export interface QueueApplication {
  readonly name: string;
  readonly fileName: string;
  readonly source: string;
  /** The list of waiting jobs. */
  readonly queueKey: string;
  /** Commands that return 0 if no job is in progress or has failed. */
  readonly leftovers: readonly string[];
  producer(path: string): string[];
  worker(path: string): string[];
}

const sidekiq: QueueApplication = {
  name: "Sidekiq",
  fileName: "jobs.rb",
  source: `
ENV["REDIS_URL"] = "redis://127.0.0.1:#{ENV["PORT"]}"
require "securerandom"
require "sidekiq"
$stdout.sync = true

class Measure
  include Sidekiq::Worker
  def perform(number, payload)
    sleep ${SLOW_JOB_SECONDS} if File.exist?("#{ENV["CONTROL"]}/slow")
    $stdout.write "done #{number} #{payload.size}\\n"
  end
end

unless Sidekiq.server?
  (1..).each do |number|
    sleep ${POLL_SECONDS} while File.size("#{ENV["CONTROL"]}/wanted") < number
    Measure.perform_async(number, SecureRandom.hex(ENV["JOB_BYTES"].to_i / 2))
    puts "added #{number}"
  end
end`,
  queueKey: "queue:default",
  leftovers: ["ZCARD retry", "ZCARD dead"],
  producer: (path) => ["ruby", path],
  worker: (path) => [..."sidekiq -c 4 -q critical -q mail -q default -q low -r".split(" "), path],
};

const PYTHON_COMMON = `
import itertools, os, time
URL = "redis://127.0.0.1:" + os.environ["PORT"]
CONTROL, JOB_BYTES = os.environ["CONTROL"], int(os.environ["JOB_BYTES"])

def measure(number, payload):
    if os.path.exists(CONTROL + "/slow"):
        time.sleep(${SLOW_JOB_SECONDS})
    os.write(1, f"done {number} {len(payload)}\\n".encode())

def produce(add):
    for number in itertools.count(1):
        while os.path.getsize(CONTROL + "/wanted") < number:
            time.sleep(${POLL_SECONDS})
        add(number)
        print("added", number, flush=True)`;

const celery: QueueApplication = {
  name: "Celery",
  fileName: "jobs.py",
  source: `${PYTHON_COMMON}

from celery import Celery
app = Celery("jobs", broker=URL, backend=URL)
task = app.task(name="measure")(measure)

if __name__ == "__main__":
    produce(lambda number: task.delay(number, os.urandom(JOB_BYTES // 2).hex()))`,
  queueKey: "celery",
  leftovers: ["HLEN unacked", "ZCARD unacked_index"],
  producer: (path) => [PYTHON, path],
  worker: () => [PYTHON, ..."-m celery -A jobs worker --concurrency 2".split(" ")],
};

const rq: QueueApplication = {
  name: "RQ",
  fileName: "jobs.py",
  source: `${PYTHON_COMMON}

import sys
from redis import Redis
from rq import Queue, Worker

if __name__ == "__main__":
    redis = Redis.from_url(URL)
    if sys.argv[1] == "work":
        Worker(["high", "default", "low"], connection=redis).work(logging_level="WARNING")
    else:
        queue = Queue(connection=redis)
        # RQ compresses jobs, so only random bytes keep their size.
        produce(lambda number: queue.enqueue("jobs.measure", number, os.urandom(JOB_BYTES)))`,
  queueKey: "rq:queue:default",
  leftovers: ["ZCARD rq:wip:default", "ZCARD rq:failed:default"],
  producer: (path) => [PYTHON, path, "produce"],
  worker: (path) => [PYTHON, path, "work"],
};

const bullMq: QueueApplication = {
  name: "BullMQ",
  fileName: "jobs.cjs",
  source: `
const { randomBytes } = require("node:crypto");
const { existsSync, statSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require(${JSON.stringify(BULLMQ)});
const { PORT, CONTROL, JOB_BYTES } = process.env;
const connection = { host: "127.0.0.1", port: Number(PORT) };

async function measure({ data }) {
  if (existsSync(CONTROL + "/slow")) await sleep(${SLOW_JOB_SECONDS * 1000});
  return data.payload.length;
}

async function produce(queue) {
  for (let number = 1; ; number++) {
    while (statSync(CONTROL + "/wanted").size < number) await sleep(${POLL_SECONDS * 1000});
    await queue.add("measure", { number, payload: randomBytes(JOB_BYTES / 2).toString("hex") });
    console.log("added " + number);
  }
}

if (process.argv[2] === "work") {
  new Worker("jobs", measure, { connection, concurrency: 4 })
    .on("completed", ({ data }, bytes) => console.log("done " + data.number + " " + bytes))
    .on("error", console.error);
} else produce(new Queue("jobs", { connection }).on("error", console.error));`,
  queueKey: "bull:jobs:wait",
  leftovers: ["LLEN bull:jobs:active", "ZCARD bull:jobs:failed"],
  producer: (path) => [process.execPath, path, "produce"],
  worker: (path) => [process.execPath, path, "work"],
};

export const APPLICATIONS: readonly QueueApplication[] = [sidekiq, celery, rq, bullMq];
