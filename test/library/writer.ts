// A program that writes to the database in the given directory until it is killed, and prints how
// many writes were acknowledged.
import { open } from "kvorum";

const CALLERS = 16;

const db = await open(process.argv[2]!);
for (let from = 0; ; from += CALLERS) {
  const places = Array.from({ length: CALLERS }, (_, at) => from + at);
  await Promise.all(places.map((at) => db.set(`key:${at}`, `value ${at}`)));
  process.stdout.write(`acknowledged ${from + CALLERS}\n`);
}
