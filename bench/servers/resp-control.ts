// Control requests that work on both Redis and Kvorum: readiness, role, INFO fields and existing
// keys.
import { RespClient, RespError, type Reply } from "../load/resp-client.ts";
import { pause } from "./children.ts";

/** Runs `use` with a temporary connection to `port`. */
export async function withClient<T>(
  port: number,
  use: (client: RespClient) => Promise<T>,
): Promise<T> {
  const client = await RespClient.open(port);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}

/** Sends one command on a temporary connection. Throws on an error reply. */
export async function request(port: number, ...args: string[]): Promise<Reply> {
  return withClient(port, (client) => client.request(...args));
}

/** Returns false if PING gets an error such as LOADING. Throws if the connection fails. */
export async function respondsToPing(port: number): Promise<boolean> {
  return !((await withClient(port, (client) => client.send("PING"))) instanceof RespError);
}

/** Returns the first element of the ROLE reply: `master` or `slave`. */
export async function roleOf(port: number): Promise<string> {
  const role = await request(port, "ROLE");
  if (!Array.isArray(role)) throw new Error(`ROLE answered ${String(role)}`);
  return String(role[0]);
}

/** Returns the port whose node has the role `master`. Throws unless there is exactly one. */
export async function findLeaderPort(ports: readonly number[]): Promise<number> {
  const roles = await Promise.all(
    ports.map((port) => roleOf(port).catch((error: unknown) => String(error))),
  );
  const leaders = ports.filter((_, node) => roles[node] === "master");
  if (leaders.length !== 1) throw new Error(`not one leader but ${roles.join(", ")}`);
  return leaders[0]!;
}

/** Returns the fields of an INFO section, or an empty map if INFO returns an error. */
export async function infoFields(port: number, section: string): Promise<Map<string, string>> {
  const text = await withClient(port, (client) => client.send("INFO", section));
  if (text instanceof RespError) return new Map();
  return parseInfo(String(text));
}

/** Parses `name:value` lines, and skips headings that start with `#`. */
export function parseInfo(text: string): Map<string, string> {
  const lines = text.split(/\r?\n/).filter((line) => line.includes(":") && !line.startsWith("#"));
  return new Map(lines.map((line) => [line.slice(0, line.indexOf(":")), valuePart(line)]));
}

function valuePart(line: string): string {
  return line.slice(line.indexOf(":") + 1);
}

/** Returns the numbers below `count` for which the key `prefix + number` exists. */
export async function existingKeys(
  port: number,
  prefix: string,
  count: number,
): Promise<Set<number>> {
  const found = new Set<number>();
  await withClient(port, async (client) => {
    const chunk = 1000;
    for (let from = 0; from < count; from += chunk) {
      const numbers = Array.from({ length: Math.min(chunk, count - from) }, (_, at) => from + at);
      const replies = await Promise.all(numbers.map((at) => client.request("EXISTS", prefix + at)));
      numbers.filter((_, at) => replies[at] === 1).forEach((number) => found.add(number));
    }
  });
  return found;
}

/** Divides the slots of a Kvorum node or cluster evenly among `count` shards. */
export async function reshard(port: number, count: number): Promise<void> {
  await request(port, "KV.SHARD", "SPREAD", String(count));
  await untilResharded(port);
}

/** Resolves when no slot migration is in progress. */
export async function untilResharded(port: number): Promise<void> {
  for (;;) {
    const text = JSON.stringify(await request(port, "KV.SHARD", "LIST"));
    if (!/"(coming|going)-slots",[1-9]/.test(text)) return;
    await pause(50);
  }
}
