// Tests the parts of KV.FOLLOW that need no real cluster. The other tests are in test/standby/.
import { expect, onTestFinished, test } from "vitest";
import { changeLimits } from "../../../base/limits/limits.ts";
import { ShardKeyspace } from "../../../storage/shard-keyspace.ts";
import type { RespServer } from "../../core/resp-server.ts";
import { ServerTester } from "../../testing/server-tester.ts";
import { startStandby } from "./admin-operations.ts";
import { PrimaryLink } from "./primary-link.ts";

test("access to all keys must come from the selector that allows KV.CHANGES", async () => {
  const tester = await ServerTester.start();
  tester.backend.keyspace = new ShardKeyspace({ seed0: 1, seed1: 2 });
  const [admin, client] = [tester.connect(), tester.connect()];
  const change = (rules: string) => tester.replyOf(admin, `ACL SETUSER u ${rules}`);
  const rules = "+@read +multi +exec +select";
  expect(await change(`on >pw %R~user:* ${rules} "(%R~* +@read -kv.changes)"`)).toBe("+OK");
  client.ask("AUTH u pw");
  expect(client.ask("KV.FOLLOW SOURCE")).toContain("read all keys");
  await change("%R~*");
  expect(client.ask("KV.FOLLOW SOURCE")).not.toContain("read all keys");
  await change("resetkeys %R~user:*");
  await change("%R~*");
  expect(client.ask("KV.FOLLOW SOURCE")).toContain("read all keys");
});

/** Returns the error for a primary whose two nodes reply to everything with the error `text`. */
function problemOf(text: string, first: number): Promise<unknown> {
  const connect = async () => ({
    send: async () => ({ kind: "error", text }),
    close() {},
  });
  const server = { environment: { connect }, node: { identity: { clusterId: "own" } } };
  const hosts = ["a", "b"].map((host) => ({ host, port: 6379 }));
  const source = { hosts, user: "u", password: "sesame", tls: null };
  const opened = PrimaryLink.open(server as unknown as RespServer, source, null, first);
  return opened.catch(({ message }: Error) => message);
}

test("an error that echoes the password is truncated before it", async () => {
  const echo = "ERR unknown command 'AUTH', with args beginning with: 'u' 'sesame'";
  expect(await problemOf(echo, 0)).toBe("a: ERR unknown command; b: ERR unknown command");
});

test("a rejection has the same message whichever node is tried first", async () => {
  expect(await problemOf("WRONGPASS", 1)).toBe(await problemOf("WRONGPASS", 0));
});

test.each([
  ["ERR unknown command 'KV.INDEXES', with args beginning with: ", "Upgrade all of its nodes"],
  [
    "TRYAGAIN this needs all nodes of the cluster on this release: finish the upgrade first",
    "Upgrade all of its nodes",
  ],
  ["LOADING the node is starting", "LOADING"],
  ["NOPERM User u has no permissions to run the 'kv.indexes' command", "accepted"],
  [null, "accepted"],
])("a primary that reports no level and answers a search with %s", async (text, outcome) => {
  const words = (...texts: string[]) => ({
    kind: "array",
    items: texts.map((word) => ({ kind: "bulk", bytes: Buffer.from(word) })),
  });
  const send = async ([name]: string[]) => {
    if (name === "KV.FOLLOW") return words("primary", "", "", "MARKERS");
    if (name === "KV.CHANGES") return { kind: "array", items: [words("1-0")] };
    return text === null ? words() : { kind: "error", text };
  };
  const connect = async () => ({ send, close() {} });
  const server = { environment: { connect }, node: { identity: { clusterId: "own" } } };
  const source = { hosts: [{ host: "a", port: 6379 }], user: "", password: "", tls: null };
  const opened = PrimaryLink.open(server as unknown as RespServer, source).then(() => "accepted");
  expect(await opened.catch(({ message }: Error) => message)).toContain(outcome);
});

/**
 * Starts replication from a primary that replies with these errors, repeating the last one. Returns
 * the final error and the number of attempts.
 */
async function startWith(...errors: string[]): Promise<[message: unknown, attempts: number]> {
  changeLimits({ standbyRetryMs: 100, standbyStartMsMax: 1_000 });
  onTestFinished(() => changeLimits({}));
  let [attempts, nowMs] = [0, 0];
  const send = async () => ({ kind: "error", text: errors[attempts++] ?? errors.at(-1) });
  const server = {
    environment: { connect: async () => ({ send, close() {} }) },
    node: { identity: { clusterId: "own" } },
    clock: { monotonicMs: () => nowMs },
    scheduler: {
      after(delayMs: number, run: () => void): void {
        nowMs += delayMs;
        run();
      },
    },
  };
  const source = { hosts: [{ host: "a", port: 6379 }], user: "", password: "", tls: null };
  const started = startStandby(server as unknown as RespServer, source);
  return [await started.catch(({ message }: Error) => message), attempts];
}

test("a busy primary is retried until it gives another reply", async () => {
  const outcome = await startWith("TRYAGAIN busy", "LOADING data", "NOFEED");
  expect(outcome).toEqual([expect.stringContaining("CONFIG SET changefeed-retention"), 3]);
});

test("a primary that stays busy is retried with backoff, for a limited time", async () => {
  expect(await startWith("TRYAGAIN busy")).toEqual([expect.stringContaining("TRYAGAIN busy"), 5]);
});
