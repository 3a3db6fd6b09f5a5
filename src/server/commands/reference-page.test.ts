// Keeps the server command reference in docs/reference in sync with the command tables. To
// regenerate it, run `npx vitest run src/server/commands/reference-page -u`.
import { expect, test } from "vitest";
import { referencePage } from "../../commands/testing/reference-page.ts";
import { serverCommands } from "../server.ts";

const INTRODUCTION = `This page lists the commands for connections, transactions, the server and
the cluster. Replies and errors match Redis 7.2 unless a note describes a difference.

The page is generated from the command tables in \`src/server/server.ts\` and the notes in
\`src/server/commands/reference-page.test.ts\`.`;

const NOTES = new Map<string, string>([
  [
    "config|get",
    "Also returns the Redis settings that tools commonly query, even if they have no effect " +
      "in Kvorum. For `requirepass`, returns `(secret)` if clients need a password, and an " +
      "empty string otherwise.",
  ],
  [
    "config|set",
    "A Redis setting that has a fixed value in Kvorum can only be set to that value. " +
      "Cluster-wide settings, such as `maxmemory` and `replication-factor`, apply to all nodes " +
      "and persist until a node starts with a changed value. Other settings apply " +
      "until the node stops. [Configuration](configuration.md) lists the scope of each setting.",
  ],
  [
    "debug",
    "SET-ACTIVE-EXPIRE is accepted but has no effect, because expired keys are never visible " +
      "to clients and the leader always removes them. RELOAD, SEGFAULT and other Redis " +
      "subcommands return an error that describes an alternative.",
  ],
  [
    "latency|latest",
    "The events are `command`, `event-loop` (the event loop stalled) and `log-write` (a write " +
      "to the write-ahead log was slow). An event is recorded if it takes at least " +
      "`latency-monitor-threshold` milliseconds. The default is 100, whereas Redis records " +
      "nothing by default. Kvorum keeps the longest sample of each second, and 160 samples per " +
      "event.",
  ],
  [
    "eval",
    "A script runs once, on the leader. Its effects are replicated and are as durable as any " +
      "other write. During a long-running script, reads continue, but writes wait until the " +
      "script finishes or SCRIPT KILL terminates it. A script that writes more than 64 MiB is " +
      "terminated, and its writes are discarded. As in Redis, an error in the middle of a " +
      "script does not roll back earlier writes, unless the script is " +
      "[atomic](../guides/transactions.md). Keys do not have to be declared.",
  ],
  [
    "publish",
    "The reply counts the subscribers on all nodes. A message is delivered after the earlier " +
      "writes and messages of the same connection. Inside a transaction, it is sent after the " +
      "transaction has committed. Messages are not stored, so a client misses a message if it " +
      "is not subscribed or is cut off from the node that received the message.",
  ],
  [
    "subscribe",
    "Replies once all reachable nodes have registered the subscription, so the client " +
      "receives every message that is published afterward on any node. Not allowed inside " +
      "MULTI. A subscriber that does not read its messages is disconnected. See " +
      "`client-output-buffer-limit`.",
  ],
  [
    "pubsub|channels",
    "In Redis Cluster, the PUBSUB commands cover only the clients of one node. In Kvorum, " +
      "they cover the whole cluster.",
  ],
  [
    "kv.once",
    "Use this command for writes that must not be applied twice. After an `UNCERTAIN` error " +
      "or a broken connection, send the same command again to any node. You receive the reply " +
      "of the first execution in RESP2 format, even if it was an error. An idempotency token " +
      "can be any byte string. It is scoped to the user and expires after 15 minutes.",
  ],
  [
    "ft.create",
    "Works only in database 0. A flush of that database also drops the indexes, but not " +
      "atomically, and not from a script. A standby has its own indexes.",
  ],
  [
    "ft.search",
    "Sees every acknowledged write, or fails with `TRYAGAIN`. Ties are ordered by key name. " +
      "The user must be allowed to read every prefix of the index, by a pattern such as " +
      "`~prefix*`. Not allowed inside MULTI or scripts.",
  ],
  [
    "latency|histogram",
    "Covers the same executions that INFO commandstats times, which excludes a plain GET. See " +
      "[Differences from Redis](redis-differences.md).",
  ],
]);

test("the server command reference is up to date", async () => {
  const page = referencePage("Server commands", INTRODUCTION, serverCommands, NOTES);
  expect(page).toContain("LATENCY HISTOGRAM [command [command ...]]");
  await expect(page).toMatchFileSnapshot("../../../docs/reference/server-commands.md");
});
