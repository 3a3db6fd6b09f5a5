// Tests that reused buffers never change a request or a response.
import { afterAll, beforeAll, expect, test } from "vitest";
import { bufferPool } from "../base/buffer-pool.ts";
import { jsonBytes } from "./json-values.ts";
import { HttpTester } from "./testing/http-tester.ts";

const SIZES = [3, 100, 5_000, 20_000, 300_000];
const VALUES = SIZES.flatMap((size) =>
  [`${size}"`, `é${size}`, Buffer.of(0xff, size % 251)].map((fill) => Buffer.alloc(size, fill)),
);

let http: HttpTester;
beforeAll(async () => {
  bufferPool.enableStrictMode();
  http = await HttpTester.start();
  await Promise.all(
    VALUES.map((body, at) => http.request(`/v1/keys/${at}`, { method: "PUT", body })),
  );
});
afterAll(() => http.close());

async function read(path: string, json?: unknown, headers = {}): Promise<Buffer> {
  const init = json === undefined ? {} : { method: "POST", body: JSON.stringify(json), headers };
  const response = await http.request(path, init);
  return Buffer.from(await http.runUntil(response.arrayBuffer()));
}

test("concurrent reads of all sizes get their own values", async () => {
  const upstash = { authorization: "Bearer any", "upstash-encoding": "base64" };
  const check = async (value: Buffer, key: number): Promise<boolean[]> => {
    const command = ["GET", key];
    const reply = { type: "string", value: jsonBytes(value) };
    const [raw, ...texts] = await Promise.all([
      read(`/v1/keys/${key}`),
      read("/v1/command", { command }),
      read("/v1/batch", { commands: [command, command, command] }),
      read("/upstash", command, upstash),
    ]);
    const wanted = [
      reply,
      { results: [reply, reply, reply] },
      { result: value.toString("base64") },
    ];
    return [
      raw.equals(value),
      ...texts.map((text, at) => String(text) === JSON.stringify(wanted[at])),
    ];
  };
  for (let round = 0; round < 2; round++)
    expect(await Promise.all(VALUES.map(check))).toEqual(VALUES.map(() => Array(4).fill(true)));
});
