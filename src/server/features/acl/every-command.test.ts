// Tests every command, and each of its keys, against users that lack exactly that permission.
import { beforeAll, describe, expect, test } from "vitest";
import type { CommandDescription } from "../../../commands/command.ts";
import { dataCommands } from "../../../commands/table.ts";
import { serverCommands } from "../../server.ts";
import { ServerTester } from "../../testing/server-tester.ts";
import { argsOf } from "../../../resp/args-builder.ts";
import { AccessControl } from "./access-control.ts";
import { AclUser } from "./user.ts";

let tester: ServerTester;
beforeAll(async () => {
  tester = await ServerTester.start();
});

function userWith(...rules: readonly string[]): AclUser {
  const user = new AclUser("u", tester.server.commands);
  for (const rule of rules) expect(user.apply(rule)).toBe(null);
  return user;
}

/** Builds a call of a command with the required number of arguments, including its keys. */
function lineOf({ name, arity, keys }: CommandDescription): string[] {
  const line = name.split("|");
  const fill = (count: number): void => {
    while (line.length < count) line.push(`word${line.length}`);
  };
  const { countAt, countStep = 1, keyword, namedBy, storeAt } = keys;
  if (countAt !== undefined) {
    fill(countAt);
    line.push("2");
    fill(line.length + 2 * countStep);
  }
  if (keyword !== undefined) {
    fill(keyword.from);
    line.push(keyword.word, "key1", "key2", "0", "0");
  }
  fill(Math.abs(arity));
  if (namedBy !== undefined) {
    fill(namedBy.from);
    for (const word of namedBy.words) line.push(word, `to${word}`);
  }
  if (storeAt !== undefined && name === "sort") line.push("STORE", "stored");
  return line;
}

/** Returns the keys of a call according to COMMAND GETKEYS. */
function keysOf(line: readonly string[]): string[] {
  const reply = tester.connect().call("COMMAND", "GETKEYS", ...line);
  return reply.startsWith("*") ? reply.split(/ \$\d+ /).slice(1) : [];
}

/**
 * The commands that need permissions. Containers are excluded, because only their subcommands run.
 */
const callable = [...dataCommands, ...serverCommands].filter(
  ({ name, flags }) =>
    !flags.includes("no_auth") &&
    ![...dataCommands, ...serverCommands].some((other) => other.name === `${name}|help`),
);

/** The kinds of unauthorized clients, by the state of the node and of the client. */
const unauthorizedClients = [
  { state: "before the log is read", password: "", user: null, index: -1 },
  { state: "without a login", password: "secret", user: null, index: 0 },
  { state: "without a right", password: "", user: userWith, index: 0 },
] as const;

// To update the snapshot after reviewing the differences, run this file with -u.
test("each command's reply to unauthorized clients matches the snapshot", async () => {
  const columns = await Promise.all(unauthorizedClients.map((kind) => repliesTo(kind)));
  const line = (...cells: readonly string[]): string =>
    cells
      .map((cell) => cell.padEnd(24))
      .join("")
      .trimEnd();
  const rows = [...dataCommands, ...serverCommands].map(({ name }, at) =>
    line(name, ...columns.map((all) => all[at]!)),
  );
  rows.sort((left, right) => (left < right ? -1 : 1));
  const head = line("command", ...unauthorizedClients.map(({ state }) => state));
  await expect(`${[head, ...rows].join("\n")}\n`).toMatchFileSnapshot(
    "testing/answers-to-strangers.txt",
  );
});

async function repliesTo({
  password,
  user,
  index,
}: (typeof unauthorizedClients)[number]): Promise<string[]> {
  const node = await ServerTester.start({ password });
  node.backend.systemIndex = index;
  const answers = [...dataCommands, ...serverCommands].map((command) => {
    const client = node.connect();
    client.ask("PING");
    if (user !== null) [...node.server.sessions.values()].at(-1)!.state.setUser(user(), true);
    const reply = client.call(...lineOf(command));
    return /^-([A-Z]+)/.exec(reply)?.[1] ?? (reply === "" ? "waits" : "answers");
  });
  // Whatever the replies were, no command had an effect.
  expect([node.backend.open, node.node.calls, node.reports]).toEqual([[], [], []]);
  return answers;
}

describe("each command needs exactly its own permission", () => {
  test.each(callable.map((command) => [command.name, command] as const))("%s", (name, command) => {
    const line = lineOf(command);
    const access = tester.server.get(AccessControl);
    const denied = `NOPERM User u has no permissions to run the '${name}' command`;
    expect(access.permissionErrorFor(userWith("~*", "&*", `+${name}`), argsOf(line))).toBe(null);
    expect(access.permissionErrorFor(userWith("~*", "&*", "+@all", `-${name}`), argsOf(line))).toBe(
      denied,
    );
    expect(access.permissionErrorFor(userWith("~*", "&*"), argsOf(line))).toBe(denied);
  });
});

describe("each key is checked", () => {
  const withKeys = callable.filter(
    ({ keys }) => keys.first > 0 || keys.countAt !== undefined || keys.keyword !== undefined,
  );
  test.each(withKeys.map((command) => [command.name, command] as const))("%s", (_, command) => {
    const line = lineOf(command);
    const keys = keysOf(line);
    expect(keys.length).toBeGreaterThan(0);
    const access = tester.server.get(AccessControl);
    const patterns = keys.map((key) => `~${key}`);
    expect(access.permissionErrorFor(userWith("+@all", ...patterns), argsOf(line))).toBe(null);
    for (const key of keys) {
      const others = patterns.filter((pattern) => pattern !== `~${key}`);
      expect(access.permissionErrorFor(userWith("+@all", ...others), argsOf(line))).toContain(
        "access a key",
      );
    }
  });
});

describe("each kind of key access needs its permission", () => {
  test.each([
    { line: "GET k", needs: "R" },
    { line: "SET k v", needs: "W" },
    { line: "SET k v GET", needs: "RW" },
    { line: "GETDEL k", needs: "RW" },
    { line: "XNACK k g FAIL IDS 1 1", needs: "W" },
    { line: "XNACK k g FAIL IDS 1 1 TRIES 1 DEADLETTER k", needs: "RW" },
    { line: "XREADGROUP GROUP g c CLAIM 1 STREAMS k >", needs: "R" },
    { line: "XREADGROUP GROUP g c CLAIM 1 TRIES 1 DEADLETTER k STREAMS k >", needs: "RW" },
    { line: "BITFIELD k GET u8 0", needs: "R" },
    { line: "BITFIELD k SET u8 0 1", needs: "RW" },
    { line: "EXISTS k", needs: "" },
    { line: "DEL k", needs: "W" },
    { line: "LPUSH k a", needs: "W" },
  ])("$line needs $needs", ({ line, needs }) => {
    for (const given of ["R", "W", "RW"]) {
      const allowed = Array.from(needs).every((letter) => given.includes(letter));
      const refusal = tester.server
        .get(AccessControl)
        .permissionErrorFor(userWith("+@all", `%${given}~k`), argsOf(line.split(" ")));
      expect(refusal === null).toBe(allowed);
    }
  });

  test.each([
    "GEORADIUS mine 0 0 1 m STORE mine STORE other",
    "XREADGROUP COUNT 1 GROUP STREAMS mine STREAMS other 0",
    "XREAD COUNT 1 STREAMS mine other 0 0",
    "MSETEX 2 mine v other v",
    "SORT mine STORE other",
    "SORT mine BY other*",
    "SORT mine GET other*",
    "SORT_RO mine GET other*",
    "COPY mine other",
    "BITOP AND mine other",
    "ZUNIONSTORE mine 1 other",
    "WATCH mine other",
    "OBJECT ENCODING other",
    "MEMORY USAGE other",
  ])("%s cannot access another key", (line) => {
    const words = line.split(" ");
    expect(
      tester.server
        .get(AccessControl)
        .permissionErrorFor(userWith("+@all", "~mine"), argsOf(words)),
    ).not.toBe(null);
    expect(
      tester.server.get(AccessControl).permissionErrorFor(userWith("+@all", "~*"), argsOf(words)),
    ).toBe(null);
  });

  test("the permissions of different selectors are not combined", () => {
    const user = userWith("+get", "~a", "(+set ~b)");
    const may = (line: string): boolean =>
      tester.server.get(AccessControl).permissionErrorFor(user, argsOf(line.split(" "))) === null;
    expect(["GET a", "SET b 1", "GET b", "SET a 1"].map(may)).toEqual([true, true, false, false]);
  });
});
