// Uses the parts of the library that depend most on the runtime: files, WebAssembly and sockets.
import { deepEqual, equal } from "node:assert/strict";
import { connect, open } from "kvorum";

const large = "grüße ".repeat(500_000);
for (const [engine, compression] of [
  ["memory", "no"],
  ["disk", "lz4"],
  ["disk", "zstd"],
]) {
  const directory = `./data/nested/${compression}`;
  const db = await open(directory, { engine, compression, listen: { port: 0 } });
  const remote = await connect(`kvorum://127.0.0.1:${db.port}`);
  await remote.set("large", large);
  for (const count of [1, 2, 3]) {
    equal(await remote.command("EVAL", "return redis.call('INCR', KEYS[1])", "1", "n"), count);
    await remote.command("SAVE");
  }
  for (const value of await Promise.all([1, 2, 3].map(() => remote.get("large"))))
    equal(value, large);
  await remote.close();
  await db.close();
  const reopened = await open(directory);
  equal(await reopened.get("large"), large);
  const vector = ["VECTOR", "FLAT", "6", "TYPE", "INT8", "DIM", "2", "DISTANCE_METRIC", "L2"];
  await reopened.command("FT.CREATE", "points", "SCHEMA", "at", ...vector);
  for (const point of ["aa", "mm", "zz"]) await reopened.command("HSET", point, "at", point);
  const query = ["*=>[KNN 1 @at $to]", "PARAMS", "2", "to", "ln", "NOCONTENT", "DIALECT", "2"];
  deepEqual(await reopened.command("FT.SEARCH", "points", ...query), [1, "mm"]);
  console.log(compression, await reopened.get("n"));
  await reopened.close();
}
