// An outbox: an order and its letter are written as one, and a relay sends the letters. So none is
// lost, and none is sent for an order that failed. First: kvorum cli CONFIG SET log-keep 1gb
import { connect } from "kvorum";

const db = await connect(process.argv[2] ?? "kvorum://127.0.0.1:6379");

function order(number, customer) {
  return db.transaction(async (tx) => {
    tx.set(`order:${number}`, customer);
    tx.set(`outbox:${number}`, `thank you, ${customer}`);
  });
}

/** After a crash a letter may come again: give its key to the receiver, who drops repeats. */
async function send(key, letter) {
  console.log(`sent ${key}: ${letter}`);
}

// Before the relay runs: the copy brings what waits, however long it was away.
await order(1, "ann");

for await (const change of db.changes({ prefix: "outbox:", copy: true, consumer: "letters" })) {
  if (change.event === "copied") await order(2, "ben");
  if (change.command?.[0] !== "SET") continue;
  await send(change.key, change.command[2]);
  await db.del(change.key);
  // A real one goes on for ever.
  if (change.key === "outbox:2") break;
}
console.log(`${await db.exists("outbox:1", "outbox:2")} left`);

await db.del("order:1", "order:2", "kvorum:consumer:letters");
await db.close();
