// Tests that a reader can apply the changes of a stream with delayed entries, however far it lags.
import { expect, test } from "vitest";
import { ClusterFixture } from "./testing/cluster-fixture.ts";

test("with stream-delay-release feed, only the feed releases delayed entries", async () => {
  const site = await ClusterFixture.of(1);
  const machine = site.fleet.machines[0]!;
  const ask = (line: string): Promise<unknown> => site.sendTo(machine, ...line.split(" "));
  expect(await ask("CONFIG SET stream-delay-release feed")).toBe("OK");
  await ask("XADD s AT 5 5-1000000 n delayed");
  await ask("XADD s AT 6 6-2000000 n last");
  machine.kill();
  machine.start();
  await site.advance(5_000);
  expect(await ask("XADD s 4-0 n earlier")).toBe("4-0");
  expect(await ask("XADD s 5-1000000 n delayed")).toBe("5-1000000");
  expect(await ask("XLEN s")).toBe("2");
  await ask("CONFIG SET stream-delay-release timer");
  await site.advance(1_000);
  expect(await ask("XLEN s")).toBe("3");
});
