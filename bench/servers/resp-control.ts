// Control requests that work on both Redis and Kvorum: readiness, role, INFO fields and saving.
import { SLOT_COUNT } from "../../src/base/slot.ts";
import type { PlainReply } from "../../test/support/reply.ts";
import { withConnection } from "../../test/support/resp-connection.ts";
import { until } from "./children.ts";

/** Sends one command on a temporary connection. Throws on an error reply. */
export async function request(port: number, ...args: string[]): Promise<PlainReply> {
  return withConnection(port, (client) => client.request(...args));
}

/** Returns false if PING gets an error such as LOADING. Throws if the connection fails. */
export async function respondsToPing(port: number): Promise<boolean> {
  return (await withConnection(port, (client) => client.call("PING"))).kind !== "error";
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
  const { kind, text } = await withConnection(port, (client) => client.call("INFO", section));
  return kind === "error" ? new Map() : parseInfo(text);
}

/** Parses `name:value` lines, and skips headings that start with `#`. */
export function parseInfo(text: string): Map<string, string> {
  const lines = text.split(/\r?\n/).filter((line) => line.includes(":") && !line.startsWith("#"));
  return new Map(lines.map((line) => [line.slice(0, line.indexOf(":")), valuePart(line)]));
}

function valuePart(line: string): string {
  return line.slice(line.indexOf(":") + 1);
}

/** Saves a snapshot. The server refuses while it is writing another, so this retries. */
export function save(port: number): Promise<void> {
  return until("a snapshot is saved", [], async () => (await request(port, "SAVE")) === "OK");
}

/** Returns the port of each slot's leader. */
export async function slotLeaders(port: number): Promise<Uint16Array> {
  const ranges = await withConnection(port, async (client) => {
    // Like Kvorum's CLI, the connection then gets the main ports unless workers share them.
    await client.call("INFO", "report");
    return client.request("CLUSTER", "SLOTS");
  });
  const leaders = new Uint16Array(SLOT_COUNT);
  for (const [first, last, [, leader]] of ranges as [number, number, [string, number]][]) {
    leaders.fill(leader, first, last + 1);
  }
  return leaders;
}
