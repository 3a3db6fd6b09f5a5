// Tests the CLI's errors when the queried node is still starting or too old.
import { expect, test } from "vitest";
import type { RespClient } from "../../client/resp-client.ts";
import { readRunningStatus } from "./cluster-status.ts";

function loadingNode(totalBytes: number): RespClient {
  const info =
    `loading:1\r\nloading_total_bytes:${totalBytes}\r\n` +
    "loading_loaded_perc:40\r\nloading_eta_seconds:12\r\n";
  const reply = { kind: "bulk", bytes: Buffer.from(info) };
  return { call: () => Promise.resolve(reply) } as unknown as RespClient;
}

test("the error for a node without data refers to other nodes and the runbook", async () => {
  await expect(readRunningStatus(loadingNode(0))).rejects.toMatchObject({
    code: "NO_STATUS",
    message: expect.stringMatching(/no data.*disaster-recovery\.md$/),
  });
});

test("the error for a node that is loading does not refer to the runbook", async () => {
  await expect(readRunningStatus(loadingNode(100))).rejects.toMatchObject({
    code: "NO_STATUS",
    message: expect.stringMatching(/12 s left(?!.*disaster-recovery)/),
  });
});

test("the report of an old release is rejected, because it would hide problems", async () => {
  const reply = { kind: "bulk", bytes: Buffer.from('report:{"nodeId":1}\r\n') };
  const client = { call: () => Promise.resolve(reply) } as unknown as RespClient;
  await expect(readRunningStatus(client)).rejects.toThrow(/before 0\.6\.0.*Upgrade/);
});
