// A product search by words, filters and vectors. Every search sees all acknowledged writes.
import { connect } from "kvorum";

const db = await connect(process.argv[2] ?? "kvorum://127.0.0.1:6379");
const products = db.index("products", {
  on: "json",
  prefix: "product:",
  fields: { name: "text", price: "number", embedding: { type: "vector", dimensions: 3 } },
});
await products.create(); // This does nothing if the index exists.

// In an application, the vectors come from an embedding model.
await db.json("product:1").set({ name: "Hiking boots", price: 120, embedding: [0.9, 0.1, 0] });
await db.json("product:2").set({ name: "Rain boots", price: 40, embedding: [0.6, 0.7, 0] });
await db.json("product:3").set({ name: "Umbrella", price: 15, embedding: [0, 0.9, 0.2] });

async function show(title, query) {
  const { hits } = await products.search(query);
  console.log(`${title}: ${hits.map(({ value }) => value.name).join(", ")}`);
}

// A user's input needs no escaping, because it is never read as query syntax.
await show("boots by price", { text: "(boot", sortBy: "price" });
await show("for wet weather, up to 50", {
  near: { field: "embedding", vector: [0, 1, 0] },
  where: { price: { max: 50 } },
});

await products.drop();
await db.del("product:1", "product:2", "product:3");
await db.close();
