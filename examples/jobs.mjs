// A job queue. A job that fails is retried, a job that keeps failing is stored with its error, and
// a job whose worker dies is delivered to another worker.
import { connect } from "kvorum";

const db = await connect(process.argv[2] ?? "kvorum://127.0.0.1:6379");
const letters = db.queue("letters", { attempts: 3, backoffMs: 50 });

await letters.add({ to: "ann" }, { key: "welcome:ann" });
await letters.add({ to: "ann" }, { key: "welcome:ann" }); // deduplicated by its key
await letters.addAll([{ data: { to: "eve" } }, { data: { to: "nobody" } }]);
await letters.add({ to: "ben" }, { delayMs: 300 });

// Any number of processes can run workers.
const sent = [];
const worker = letters.work(
  async ({ data, attempt }) => {
    if (data.to === "nobody") throw new Error("no such address");
    if (data.to === "eve" && attempt === 1) throw new Error("the line is busy");
    sent.push(`to ${data.to}, at attempt ${attempt}`);
  },
  { concurrency: 10 },
);

while (sent.length < 3 || (await letters.stats()).failed === 0) {
  await new Promise((resolve) => setTimeout(resolve, 50));
}
await worker.stop();

console.log(sent.toSorted((left, right) => left.localeCompare(right)).join("\n"));
for (const { data, tries, reason } of await letters.list("failed")) {
  console.log(`failed to send to ${data.to} after ${tries} attempts: ${reason}`);
}

await letters.delete();
await db.close();
