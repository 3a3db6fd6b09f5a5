// Reads every aspect of a key, such as its value and expiry, with ordinary commands. It shares no
// code with the product's own comparison.
import { createHash } from "node:crypto";
import type { Reply } from "../support/reply.ts";
import type { Argument, RespConnection } from "../support/resp-connection.ts";
import { type Aspect, FUTURE_MS } from "./table.ts";

/** The aspects that a key has. A missing key has none. */
export type KeyState = Partial<Record<Aspect, string>>;

type SendCommand = (...words: Argument[]) => Promise<Reply>;

/** A longer text is replaced by its digest, which keeps failure messages readable. */
const SHOWN_CHARACTERS_MAX = 300;
const TIME_READS: Record<string, readonly [command: string, keyword: string]> = {
  hash: ["HPEXPIRETIME", "FIELDS"],
  set: ["SPEXPIRETIME", "MEMBERS"],
  zset: ["ZPEXPIRETIME", "MEMBERS"],
};

/** Returns a value in the form in which `KeyState` stores it. */
export function summaryOf(value: unknown): string {
  const text = JSON.stringify(value);
  if (text.length <= SHOWN_CHARACTERS_MAX) return text;
  return `${text.length} characters, ${createHash("sha1").update(text).digest("hex")}`;
}

/** Sorts rows by their first column. */
export function sorted(rows: readonly string[][]): string[][] {
  return rows.toSorted(([left], [right]) => (left! < right! ? -1 : 1));
}

const textsOf = ({ items }: Reply): string[] => items.map(({ text }) => text);
const entriesOf = ({ items }: Reply): string[][] =>
  items.map(({ items: [id, fields] }) => [id!.text].concat(textsOf(fields!)));

function pairsOf<T>(items: readonly T[]): T[][] {
  return items.flatMap((item, at) => (at % 2 === 0 ? [[item, items[at + 1]!]] : []));
}

function fieldsOf({ items }: Reply): Record<string, Reply> {
  return Object.fromEntries(pairsOf(items).map(([name, value]) => [name!.text, value!]));
}

/**
 * @param laterMs The offset of all expiry times from those of the source. It is subtracted from
 *   them.
 */
export async function readKey(
  connection: RespConnection,
  key: string,
  laterMs = 0,
): Promise<KeyState> {
  const read: SendCommand = (...words) => connection.call(...words);
  const type = (await read("TYPE", key)).text;
  if (type === "none") return {};
  const timeOf = ({ text }: Reply): number => (text === "-1" ? -1 : Number(text) - laterMs);
  const expiry = String(timeOf(await read("PEXPIRETIME", key)));
  if (type === "stream") return { expiry, ...(await readStream(read, key)) };
  let value = await readValue(read, type, key);
  // The value of a rate limit is a time in nanoseconds, which moves with the expiry times.
  if (key.endsWith("rate limit"))
    value = `${BigInt(value as string) - BigInt(laterMs) * 1_000_000n}`;
  const state: KeyState = { expiry, value: summaryOf(value) };
  if (TIME_READS[type] === undefined) return state;
  const [command, keyword] = TIME_READS[type];
  const names = (value as string[][]).map(([name]) => name!);
  const times = (await read(command, key, keyword, names.length, ...names)).items.map(timeOf);
  return times.some((time) => time > 0) ? { ...state, elementExpiries: summaryOf(times) } : state;
}

async function readValue(read: SendCommand, type: string, key: string): Promise<unknown> {
  if (type === "string") return (await read("GET", key)).text;
  if (type === "list") return textsOf(await read("LRANGE", key, 0, -1));
  if (type === "set") return sorted(textsOf(await read("SMEMBERS", key)).map((name) => [name]));
  if (type === "hash") return sorted(pairsOf(textsOf(await read("HGETALL", key))));
  if (type === "ReJSON-RL") return (await read("JSON.GET", key)).text;
  if (type !== "zset") throw new Error(`this test cannot read the type ${type} yet`);
  return pairsOf(textsOf(await read("ZRANGE", key, 0, -1, "WITHSCORES")));
}

async function readStream(read: SendCommand, key: string): Promise<KeyState> {
  const facts = fieldsOf(await read("XINFO", "STREAM", key, "FULL", "COUNT", 0));
  const groups = facts["groups"]!.items.map(fieldsOf);
  const pending = groups.flatMap((group) => group["pending"]!.items.map(textsOf));
  const progress = groups.map((group) => [
    ["name", "last-delivered-id", "entries-read"].map((name) => group[name]!.text),
    // A Redis replica assigns released entries to a consumer with an empty name.
    group["consumers"]!.items.map((each) => fieldsOf(each)["name"]!.text).filter(Boolean),
    group["pending"]!.items.map((each) => textsOf(each).toSpliced(2, 1)),
  ]);
  const counters = ["last-generated-id", "max-deleted-entry-id", "entries-added"];
  const state: KeyState = {
    value: summaryOf(entriesOf(facts["entries"]!)),
    groups: summaryOf([counters.map((name) => facts[name]!.text), progress]),
  };
  const pauses = pending.filter(([, , time]) => Number(time) === FUTURE_MS);
  if (pauses.length > 0) state.pauses = summaryOf(pauses);
  if (facts["iids-tracked"]!.text !== "0") {
    const { items } = await read("XINFO", "STREAM", key, "PRODUCERS", 1_000_000);
    const names = items.map(({ items: [name, sent] }) => [name!.text, sent!.items.map(textsOf)]);
    state.producers = summaryOf([facts["idmp-duration"]!.text, names]);
  }
  const delayed = entriesOf(await read("XDELAYED", key, "-", "+"));
  if (delayed.length > 0) state.delayed = summaryOf(delayed);
  return state;
}
