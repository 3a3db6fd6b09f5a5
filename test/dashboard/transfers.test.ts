// Tests that the Cluster page shows a real snapshot transfer, which `transfer-rate-max` slows down.
import { describe, expect, test } from "vitest";
import { KvorumServer, SINGLE_NODE } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { save } from "../support/save.ts";
import { chromiumPath, openBrowser, openTab } from "./browser.ts";

const HTTP_PORT_DISTANCE = 2_000;
const isRequired = process.env["REQUIRE_PEERS"] !== undefined;

describe.skipIf(chromiumPath === undefined && !isRequired)("the transfers panel", () => {
  test("shows the progress and the time left of a new node", async ({ onTestFinished }) => {
    const lab = new Lab();
    onTestFinished(() => lab.close());
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    const server = await KvorumServer.start(lab, { ...SINGLE_NODE, http: true });
    const connection = await server.connect();
    for (let key = 0; key < 60; key++) await connection.call("SET", `${key}`, "x".repeat(2 ** 20));
    await save(connection);
    await connection.call("CONFIG", "SET", "transfer-rate-max", "1mb");
    const { page } = await openTab(
      browser,
      `http://127.0.0.1:${server.port + HTTP_PORT_DISTANCE}/#/cluster`,
    );
    const flags = ["--join", `127.0.0.1:${server.peerPort}`];
    // Do not wait for the new node, because it is ready only after the transfer.
    (await KvorumServer.prepare(lab, { ...SINGLE_NODE, flags })).launch();
    await page.getByText(/^1 running, 0 queued; [\d.]+ MiB left, about \d+/).waitFor();
    const row = page.getByRole("row").filter({ has: page.getByRole("progressbar") });
    expect((await row.getByRole("cell").allInnerTexts()).join("|")).toMatch(
      /^1\|Node 1\|Node 2\|Sending\|\|[\d.]+ [KM]iB of [\d.]+ MiB\|[\d.]+ [KM]iB\/s\|\d+/,
    );
  });
});
