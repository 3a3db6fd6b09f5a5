// One transaction takes an item from the stock, saves the order and queues its shipping job.
import { connect } from "kvorum";

// With retryWrites, a failover during the commit neither fails an order nor repeats it.
const db = await connect(process.argv[2] ?? "kvorum://127.0.0.1:6379", { retryWrites: true });

function placeOrder(id, item) {
  return db.transaction(async (tx) => {
    const stock = tx.hash("stock");
    if (Number(await stock.get(item)) < 1) return false;
    stock.incr(item, -1);
    tx.json(`order:${id}`).set({ item, status: "paid" });
    tx.queue("shipping").add({ id });
    return true;
  });
}

const ids = [1, 2, 3];
const keys = ["stock", ...ids.map((id) => `order:${id}`)];
await db.del(...keys);
await db.hash("stock").set({ lamp: 2 });

const results = await Promise.all(ids.map((id) => placeOrder(id, "lamp")));
console.log(`${results.filter(Boolean).length} of ${ids.length} orders are saved`);
console.log(`${(await db.queue("shipping").stats()).waiting} shipping jobs are waiting`);

await db.queue("shipping").delete();
await db.del(...keys);
await db.close();
