// Tests that the load generator of `npm run large` reports lost writes, and only those.
import { fork } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, test } from "vitest";
import type { LoadReport } from "./load.ts";

/** Runs the load against a server that acknowledges all writes and answers reads with `reply`. */
async function reportFor(reply: string): Promise<LoadReport> {
  const load = fork(new URL("load.ts", import.meta.url), { execArgv: [] });
  const server = createServer((socket) => {
    socket.on("error", () => socket.destroy());
    socket.on("data", (bytes) => {
      if (bytes.includes("SET")) socket.write("+OK\r\n");
      if (bytes.includes("GETRANGE")) load.send("end", () => socket.write(reply));
    });
  });
  try {
    await once(server.listen(0, "127.0.0.1"), "listening");
    const { port } = server.address() as AddressInfo;
    load.send({ ports: [port], clients: 1, bytesPerSecond: 1e7 });
    const [report] = (await once(load, "message")) as [LoadReport];
    return report;
  } finally {
    load.kill();
    server.close();
  }
}

test.each([
  { what: "the latest value", reply: "$6\r\n9999 x\r\n", isLost: false },
  { what: "an older value", reply: "$3\r\n1 x\r\n", isLost: true },
  { what: "no value", reply: "$0\r\n\r\n", isLost: true },
  { what: "an error", reply: "-TRYAGAIN later\r\n", isLost: false },
])("a read that returns $what: lost is $isLost", async ({ reply, isLost }) => {
  expect((await reportFor(reply)).wrong.length > 0).toBe(isLost);
});
