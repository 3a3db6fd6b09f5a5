// Prints what the README's example has stored.
import { open } from "kvorum";

const db = await open("./data");
console.log(await db.get("greeting"), await db.hash("user:42").get("name"));
await db.close();
