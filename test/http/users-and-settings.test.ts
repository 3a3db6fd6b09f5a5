// Tests conditional changes of users and settings, the last administrator, and the way back in.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import { presetRules } from "../../src/server/core/user-presets.ts";
import { kvorumPath } from "../support/kvorum-server.ts";
import { Lab } from "../support/lab.ts";
import { ProcessCluster } from "../support/process-cluster.ts";

const lab = new Lab();
let cluster: ProcessCluster;
let flags: string[] = [];

beforeAll(async () => {
  cluster = await ProcessCluster.start(lab, { http: true, flags: () => flags });
});
afterAll(() => lab.close());

function request(node: number, line: string, body?: object, login?: string): Promise<Response> {
  const [method, path] = line.split(" ");
  const headers = login === undefined ? {} : { authorization: `Basic ${btoa(login)}` };
  const url = `http://127.0.0.1:${cluster.nodes[node]!.httpPort}/v1/${path}`;
  return fetch(url, { method, headers, body: JSON.stringify(body) });
}

const statusOf = async (...args: Parameters<typeof request>) => (await request(...args)).status;

async function find(path: string, name: string, node = 0) {
  const all = await (await request(node, `GET ${path}`)).json();
  return (all as { name: string; version: string; rules: string[] }[]).find(
    (each) => each.name === name,
  )!;
}

/** Sends one change to each node at the same time, and returns the sorted statuses. */
async function race(line: string, bodyOf: (node: number) => object): Promise<number[]> {
  const statuses = await Promise.all([0, 1, 2].map((node) => statusOf(node, line, bodyOf(node))));
  return statuses.toSorted((left, right) => left - right);
}

test("only one of several changes of the same version of a user succeeds", async () => {
  const bodyOf = (node: number) => ({ rules: [`>password${node}`] });
  expect(await race("PUT users/ada?version=none", bodyOf)).toEqual([201, 412, 412]);
  const { version } = await find("users", "ada");
  const next = (node: number) => ({ rules: [`>next${node}`] });
  expect(await race(`PUT users/ada?version=${version}`, next)).toEqual([204, 412, 412]);
  expect(await statusOf(0, `DELETE users/ada?version=${version}`)).toBe(412);
  const last = (await find("users", "ada")).version;
  expect(await statusOf(1, `DELETE users/ada?version=${last}`)).toBe(204);
  expect(await statusOf(2, `PUT users/ada?version=${last}`, { rules: ["on"] })).toBe(412);
});

test("only one of several changes of the same version of a setting succeeds", async () => {
  const { version } = await find("settings/described", "maxmemory");
  const bodyOf = (node: number) => ({ maxmemory: `${node + 1}gb` });
  expect(await race(`PATCH settings?version=${version}`, bodyOf)).toEqual([204, 412, 412]);
  const line = `PATCH settings?version=${(await find("settings/described", "timeout")).version}`;
  expect(await statusOf(0, line, { timeout: 900 })).toBe(204);
  expect(await statusOf(0, line, { timeout: 800 })).toBe(412);
});

test("the CLI replaces a user's permissions with a preset", async () => {
  await cluster.send(0, "ACL", "SETUSER", "cli", "~*", "&*", "+@all", "(~* +get)");
  const words = `user set -p ${cluster.ports[0]} --preset read-only --prefix app: cli on`;
  await promisify(execFile)(process.execPath, [kvorumPath, ...words.split(" ")]);
  const [keys, ...commands] = presetRules("read-only", "app:");
  expect((await find("users", "cli")).rules).toEqual(["on", keys, "resetchannels", ...commands]);
});

test("a node with its own requirepass gets the statistics of the others", async () => {
  expect(await statusOf(0, "PATCH settings", { requirepass: "own" })).toBe(204);
  const response = await request(0, "GET cluster/clients", undefined, "default:own");
  expect(await response.json()).toMatchObject({ missing: [] });
  expect(await statusOf(0, "PATCH settings", { requirepass: "" }, "default:own")).toBe(204);
});

test.each(["off", "-@all", "-acl|setuser", "resetpass", "reset"])(
  "the last administrator cannot get %s",
  async (rule) => {
    await cluster.send(0, "ACL", "SETUSER", "no-password", "on", "+@all");
    await cluster.send(0, "ACL", "SETUSER", "disabled", "off", ">pw", "+@all");
    const response = await request(1, "PUT users/default", { rules: [rule] });
    expect(await response.text()).toContain("last administrator");
  },
);

test("of two administrators who remove each other, one remains", async () => {
  const body = { preset: "admin", rules: ["on", ">pw"] };
  expect(await statusOf(0, "PUT users/a", body)).toBe(201);
  expect(await statusOf(0, "PUT users/default", { rules: ["-acl|setuser"] })).toBe(204);
  expect(await (await request(0, "DELETE users/a")).text()).toContain("last administrator");
  let survivor = "a";
  for (let round = 0; round < 5; round++) {
    const other = survivor === "a" ? "b" : "a";
    await request(0, `PUT users/${other}`, body, `${survivor}:pw`);
    // The default user can still delete users.
    await Promise.all([request(1, "DELETE users/a"), request(2, "DELETE users/b")]);
    const left = [await find("users", "a"), await find("users", "b")].filter(Boolean);
    expect(left).not.toEqual([]);
    survivor = left[0]!.name;
  }
});

test("after a lockout, one node's --user flag creates an administrator for all", async () => {
  await cluster.send(0, "ACL", "DELUSER", "a", "b", "no-password");
  expect(await statusOf(1, "PUT users/default", { rules: ["+@all"] })).toBe(403);
  flags = ["--user", "rescue", "on", ">pw", "~*", "&*", "+@all"];
  await cluster.stop(0);
  await cluster.restart(0);
  const repair = () => statusOf(1, "PUT users/default", { rules: ["+@all"] }, "rescue:pw");
  await expect.poll(repair, { timeout: 30_000, interval: 1000 }).toBe(204);
  expect(await statusOf(2, "DELETE users/rescue")).toBe(204);
});
