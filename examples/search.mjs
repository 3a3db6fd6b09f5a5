// A product search page with excerpts, facets and vectors. Every search sees all acknowledged writes.
import { connect } from "kvorum";

const db = await connect(process.argv[2] ?? "kvorum://127.0.0.1:6379");
const products = db.index("products", {
  on: "json",
  prefix: "product:",
  fields: { name: "text", brand: "tag", embedding: { type: "vector", dimensions: 2 } },
});
await products.create(); // This does nothing if the index exists.

// In an application, the vectors come from an embedding model.
await db.json("product:1").set({ name: "Hiking boots", brand: "Alp", embedding: [1, 0] });
await db.json("product:2").set({ name: "Rain boots", brand: "Drip", embedding: [0.6, 0.7] });
await db.json("product:3").set({ name: "Umbrella", brand: "Drip", embedding: [0, 1] });

async function show(query) {
  const page = await products.search({ ...query, highlight: ["name"], facets: ["brand"] });
  // An excerpt is plain text. A web page would escape each part, and put matches into <mark>.
  const marked = ({ text, isMatch }) => (isMatch ? `[${text}]` : text);
  const names = page.hits.map(({ excerpts }) => excerpts.name.map(marked).join(""));
  const brands = page.facets.brand.map(({ value, count }) => `${value}: ${count}`);
  console.log(`${names.join(", ")} (${brands.join(", ")})`);
}

// A user's input needs no escaping, because it is never read as query syntax.
await show({ text: "(boo", prefix: true });
await show({ text: "umbrela", typos: true });
const wetWeather = { field: "embedding", vector: [0, 1] };
await show({ text: "rain", near: wetWeather, hybrid: true, where: { brand: "Drip" } });

await products.drop();
await db.del("product:1", "product:2", "product:3");
await db.close();
