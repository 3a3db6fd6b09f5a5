// The load generator process of `npm run large`. Each client repeatedly connects to a node, writes
// a few values, checks that a read returns its last acknowledged write, and disconnects.
import { setTimeout as pause } from "node:timers/promises";
import { Failover } from "../../test/support/failover.ts";
import { RespConnection } from "../../test/support/resp-connection.ts";

/** The message from the parent process that starts the load. */
export interface LoadTask {
  readonly ports: readonly number[];
  readonly clients: number;
  readonly bytesPerSecond: number;
}

/** The statistics that are sent to the parent process on request and before exiting. */
export interface LoadReport {
  readonly writes: number;
  readonly connections: number;
  /** Error counts, by the first word of the error message. */
  readonly errors: Readonly<Record<string, number>>;
  readonly longestMs: number;
  /** Descriptions of reads that missed an acknowledged write. */
  readonly wrong: readonly string[];
}

const VALUE_BYTES = 2_048;
/** The number of writes per connection. */
const WRITES_PER_CONNECTION = 20;
const TICK_MS = 20;
const RETRY_MS = 100;
const WRONG_MAX = 20;

const padding = "x".repeat(VALUE_BYTES);
const errors: Record<string, number> = {};
const wrong: string[] = [];
let [writes, connections, longestMs] = [0, 0, 0];
const pace = {
  /** The number of writes that the rate limit currently allows. */
  allowed: 0,
  isEnding: false,
  /** Clients that wait for the rate limit. A timer for each would use half a core. */
  waiting: [] as (() => void)[],
};

function acquireWriteSlot(): Promise<void> {
  if (pace.allowed < 1 && !pace.isEnding) return new Promise((go) => pace.waiting.push(go));
  pace.allowed--;
  return Promise.resolve();
}

/** Allows `count` more writes. Unused allowance accumulates for at most one second. */
function allow(count: number): void {
  pace.allowed = Math.min(pace.allowed + count, (1000 / TICK_MS) * count);
  const released = pace.waiting.splice(0, pace.isEnding ? Infinity : Math.floor(pace.allowed));
  pace.allowed -= released.length;
  for (const go of released) go();
}

function report(): LoadReport {
  const stats = { writes, connections, errors, longestMs, wrong };
  longestMs = 0;
  return stats;
}

async function runConnection(
  connection: RespConnection,
  client: number,
  counts: Counts,
): Promise<void> {
  connections++;
  for (let at = 0; at < WRITES_PER_CONNECTION && !pace.isEnding; at++) {
    await acquireWriteSlot();
    const count = ++counts.tried;
    const startedMs = performance.now();
    const reply = await connection.call("SET", `client:${client}`, `${count} ${padding}`);
    longestMs = Math.max(longestMs, performance.now() - startedMs);
    if (reply.kind === "error") throw new Error(reply.text);
    counts.done = count;
    writes++;
  }
  const { kind, text } = await connection.call("GETRANGE", `client:${client}`, 0, 15);
  if (kind === "error") throw new Error(text);
  // The reply for a missing key is empty.
  const found = Number.parseInt(text, 10) || 0;
  if (found < counts.done && wrong.length < WRONG_MAX) {
    wrong.push(`client:${client} has ${found}, ${counts.done} was acknowledged`);
  }
}

interface Counts {
  tried: number;
  done: number;
}

async function runClient({ ports }: LoadTask, client: number): Promise<void> {
  const counts = { tried: 0, done: 0 };
  const failover = new Failover(RespConnection, ports, client);
  while (!pace.isEnding) {
    try {
      await failover.with((connection) => runConnection(connection, client, counts));
      failover.close();
    } catch (error) {
      const word = (error as Error).message.split(" ")[0]!;
      errors[word] = (errors[word] ?? 0) + 1;
      await pause(RETRY_MS);
    }
  }
}

async function runClients(task: LoadTask, onEnd: () => void): Promise<void> {
  await Promise.all(Array.from({ length: task.clients }, (_, client) => runClient(task, client)));
  onEnd();
  process.send!(report(), () => process.exit(0));
}

process.on("message", (message: LoadTask | "report" | "end") => {
  if (message === "report") process.send!(report());
  else if (message === "end") pace.isEnding = true;
  else {
    const { bytesPerSecond } = message;
    const perTick = (bytesPerSecond / VALUE_BYTES / 1000) * TICK_MS;
    const tick = setInterval(() => allow(perTick), TICK_MS);
    void runClients(message, () => clearInterval(tick));
  }
});
process.on("disconnect", () => process.exit(0));
