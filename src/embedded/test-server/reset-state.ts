// Returns a running test server to the state of a new one. A new node would take ten times as long,
// and could not keep the connections.
import { DbError } from "../../base/errors.ts";
import { type ReplyOrError, valueFrom, valueOrThrow } from "../../resp/values.ts";
import { setParameters } from "../../server/config/parameters.ts";
import type { RespServer } from "../../server/core/resp-server.ts";
import { SETTINGS_NAME } from "../../server/core/settings-format.ts";
import { LocalClient, OWNER } from "../../server/local-client.ts";
import { SYSTEM_DATABASE } from "../../storage/keyspace.ts";
import type { TestNode } from "./test-node.ts";

/** The prefix of users in the system data. */
const USER = "user:";
/** The key of an idempotency token, or that of its pointer, which starts with a hash tag. */
const TOKEN_KEY = /^(?:\{..\})?once:/s;
const KEYS_PER_WRITE = 1_000;

/** The settings of a new server. */
export interface InitialSettings {
  /** The values of the changeable parameters, by name. */
  readonly values: ReadonlyMap<string, string>;
  /** The cluster-wide settings, as the system data stores them. */
  readonly stored: string | null;
}

/** Returns the present settings of a server. */
export function settingsOf(server: RespServer): InitialSettings {
  const changeable = server.parameters.filter(({ prepare }) => prepare !== null);
  const values = new Map(changeable.map(({ name, get }) => [name, get(server)]));
  return { values, stored: server.systemData.get(SETTINGS_NAME) };
}

/** Implements `TestServer.reset`, except for the clock. */
export async function resetState(node: TestNode, settings: InitialSettings): Promise<void> {
  const { server } = node;
  const { systemData } = server;
  server.services.pause?.end();
  // A password can only be restored after the rules of the default user are gone.
  await Promise.all(systemData.entries(USER).map(([name]) => systemData.set(name, null)));
  await restoreSettings(server, settings);
  // The change feed is disabled by now, or its consumers would store their positions again.
  await node.write(0, "flushall");
  const tokens = tokenKeysOf(server);
  while (tokens.length > 0)
    await node.write(SYSTEM_DATABASE, "del", ...tokens.splice(-KEYS_PER_WRITE));
  const [indexes] = await runAsOwner(server, [["FT._LIST"]]);
  await runAsOwner(server, [
    ...(indexes as Buffer[]).map((name) => ["FT.DROPINDEX", name]),
    ["SCRIPT", "FLUSH"],
    ["FUNCTION", "FLUSH"],
    ["ACL", "LOG", "RESET"],
    ["LATENCY", "RESET"],
    ["SLOWLOG", "RESET"],
  ]);
  server.resetStats();
}

function tokenKeysOf({ backend }: RespServer): Buffer[] {
  const { keyspace } = backend.localContext(SYSTEM_DATABASE);
  const keys: Buffer[] = [];
  keyspace.walk(SYSTEM_DATABASE, { slot: 0, hash: 0 }, (ref) => {
    const at = keyspace.keyOffsetOf(ref);
    keys.push(Buffer.from(keyspace.bytesOf(ref).subarray(at, at + keyspace.keyLengthOf(ref))));
    return true;
  });
  return keys.filter((key) => TOKEN_KEY.test(key.toString("latin1")));
}

async function restoreSettings(server: RespServer, initial: InitialSettings): Promise<void> {
  const { systemData } = server;
  if (systemData.get(SETTINGS_NAME) !== initial.stored)
    await systemData.set(SETTINGS_NAME, initial.stored);
  const changed = server.parameters.flatMap((parameter) => {
    const text = initial.values.get(parameter.name);
    return text === undefined || text === parameter.get(server) ? [] : [{ parameter, text }];
  });
  const failure = setParameters(server, changed);
  if (failure !== null)
    throw new DbError("REFUSED", `reset() cannot restore ${failure.name}: ${failure.why}`);
}

async function runAsOwner(
  server: RespServer,
  commands: readonly (string | Buffer)[][],
): Promise<ReplyOrError[]> {
  const client = new LocalClient(server, { remote: "embedded", user: OWNER, isShared: true });
  try {
    return (await client.callAll(commands)).map((reply) => valueOrThrow(valueFrom(reply, true)));
  } finally {
    client.close();
  }
}
