// Hashes in pages, with the times at which their fields expire.
import type { Link } from "./link.ts";
import { addAll, type Element, isListOf, pagesByCursor, type ValueType } from "./pages.ts";
import { itemsOf, numberOf } from "../replies.ts";

/** Field, value and, where the field expires, Unix ms as text. */
type Field = Element;

/** What an import does with hashes. */
export const hashes: ValueType = {
  count: "HLEN",
  isIndexed: false,
  async *pages(link, key, step) {
    for await (const { start, end, elements } of pagesByCursor(link, "HSCAN", key, step)) {
      const times = await timesOf(link, key, elements);
      const fields = elements.map((field, at) => {
        const time = times[at] ?? 0;
        return time > 0 ? field.concat(Buffer.from(String(time))) : field;
      });
      yield { start, end, elements: fields };
    }
  },
  async write(link, key, { elements }) {
    const plain = elements.map(([field, value]) => [field!, value!]);
    await addAll(link, "HSET", key, plain);
    const timed = elements.filter((field) => field.length > 2);
    await Promise.all(
      timed.map(([field, , time]) => link.ask("HPEXPIREAT", key, time!, "FIELDS", "1", field!)),
    );
  },
  async has(link, key, { elements }) {
    const names = elements.map(([field]) => field!);
    const [values, times] = await Promise.all([
      link.ask("HMGET", key, ...names),
      timesOf(link, key, elements),
    ]);
    const isTimeSame = elements.every(([, , time], at) => {
      return Number(time ?? -1) === (times[at] ?? -1);
    });
    return (
      isTimeSame &&
      isListOf(
        values,
        elements.map(([, value]) => value!),
      )
    );
  },
};

/** Unix ms for each field, -1 for those that stay; empty where fields cannot expire. */
async function timesOf(link: Link, key: Buffer, fields: readonly Field[]): Promise<number[]> {
  const names = fields.map(([field]) => field!);
  const count = String(names.length);
  const reply = await link.askIfThere("HPEXPIRETIME", key, "FIELDS", count, ...names);
  return reply === null ? [] : itemsOf(reply).map(numberOf);
}
