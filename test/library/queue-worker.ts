// A queue worker that starts jobs and never finishes them, so that a test can kill it while it
// holds them.
import { connect } from "kvorum";

const [url, name, claimMs, concurrency] = process.argv.slice(2);
const db = await connect(url!);
const begin = (job: { data: number }): Promise<void> => {
  process.stdout.write(`begun ${job.data}\n`);
  return new Promise(() => {});
};
const queue = db.queue<number>(name!, { claimMs: Number(claimMs) });
await queue.work(begin, { concurrency: Number(concurrency) }).ended;
