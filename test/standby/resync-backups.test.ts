// Tests that the backup of a standby in the middle of a full resync has its last whole data.
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { EXIT_INCOMPLETE } from "../../src/cli/exit-codes.ts";
import { backUp, resultOf, run, runCommands, runOk } from "../backup/helpers.ts";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";

const lab = new Lab();
afterAll(() => lab.close());

const SOON = { timeout: 60_000, interval: 25 };
/** Their snapshot takes several replies of the change feed. */
const KEYS = Array.from({ length: 300 }, (_, at) => `key:${at}`);
const VALUE_BYTES = 20_000;
const LAST_EVENT = "copied";

/** Forwards connections to a server. With `cutsEnd`, no snapshot of its feed can complete. */
async function relayTo({ port }: KvorumServer): Promise<{ port: number; cutsEnd: boolean }> {
  const relay = { port: 0, cutsEnd: true };
  const listener = createServer((near) => {
    const far = connect(port, "127.0.0.1");
    near.on("error", () => far.destroy()).on("close", () => far.destroy());
    far.on("error", () => near.destroy()).on("close", () => near.destroy());
    near.pipe(far);
    let recent = "";
    far.on("data", (bytes: Buffer) => {
      recent = recent.slice(-LAST_EVENT.length) + bytes.toString("latin1");
      if (relay.cutsEnd && recent.includes(LAST_EVENT)) far.destroy();
      else near.write(bytes);
    });
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void listener.close());
  return Object.assign(relay, { port: (listener.address() as AddressInfo).port });
}

test.each([1, 16])(
  "a backup during a resync of %i databases has the earlier data",
  async (count) => {
    const [primary, standby] = await Promise.all([
      KvorumServer.start(lab, { ...SINGLE_NODE, flags: ["--changefeed-retention", "1gb"] }),
      KvorumServer.start(lab, { nodes: 1, shards: 2, engine: count === 1 ? "memory" : "disk" }),
    ]);
    const [onPrimary, onStandby] = await Promise.all([primary.connect(), standby.connect()]);
    const fill = (letter: string) =>
      onPrimary.pipeline(KEYS.map((key) => ["SET", key, letter.repeat(VALUE_BYTES)]));
    const hasCopied = async (database: number): Promise<boolean> => {
      const { text } = await onStandby.call("INFO", "keyspace");
      return Number(new RegExp(`db${database}:keys=(\\d+)`).exec(text)?.[1]) > 1;
    };
    const exporting = [
      "export",
      join(lab.freshDirectory("export"), "dump.rdb"),
      "-p",
      standby.port,
    ];
    await fill("a");
    for (let database = 1; database < count; database++)
      await runCommands(onPrimary, `COPY key:0 copy DB ${database}`);
    const relay = await relayTo(primary);

    await runCommands(onStandby, `KV.FOLLOW START 127.0.0.1:${relay.port}`);
    await expect.poll(() => hasCopied(0), SOON).toBe(true);
    expect(await run(lab, ...exporting)).toEqual({
      code: EXIT_INCOMPLETE,
      output: expect.stringContaining("had incomplete data"),
    });
    relay.cutsEnd = false;
    const size = async (): Promise<string> => (await onStandby.call("DBSIZE")).text;
    await expect.poll(size, SOON).toBe(`${KEYS.length}`);

    await runCommands(onPrimary, "CONFIG SET changefeed-retention no");
    await fill("b");
    relay.cutsEnd = true;
    await runCommands(onPrimary, "CONFIG SET changefeed-retention 1gb");
    await expect.poll(() => hasCopied(15), SOON).toBe(true);
    await primary.kill();

    expect(await resultOf(lab, ...exporting)).toMatchObject({ keys: KEYS.length + count - 1 });
    const [directory, data] = [lab.freshDirectory("backup"), lab.freshDirectory("restored")];
    await backUp(lab, standby, directory);
    await runOk(lab, "restore", directory, "--to", data);
    const restored = await KvorumServer.start(lab, { ...SINGLE_NODE, data });
    const client = await restored.connect();
    await expect.poll(async () => (await client.call("DEL", "none")).text, SOON).toBe("0");
    const letters = await client.pipeline(KEYS.map((key) => ["GETRANGE", key, "0", "0"]));
    expect(letters.map(({ text }) => text).join("")).toBe("a".repeat(KEYS.length));
    await client.call("SELECT", 15);
    expect((await client.call("DBSIZE")).text).toBe(count === 1 ? "0" : "1");
    await Promise.all([standby.stop(), restored.stop()]);
  },
);
