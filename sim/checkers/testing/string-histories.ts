// Parses a readable notation for histories of string commands, for use in test tables.
import type { Outcome } from "../history.ts";
import {
  setAction,
  type Expiry,
  type SetAction,
  type StringAction,
  type StringOperation,
  type StringReply,
} from "../string-actions.ts";

/**
 * Parses lines such as `1 0..5 SET x PX 100 -> OK`. A line has the client, the times, the command
 * without its key, and then the reply or another outcome. All operations use the same key. A
 * reply of `nil` is null. Other replies are numbers, except those of GET, GETSET, GETDEL and SET.
 */
export function parseHistory(lines: readonly string[], key = "k"): StringOperation[] {
  return lines.map((line) => parseOperation(line, key));
}

function parseOperation(line: string, key: string): StringOperation {
  const parts = /^(\d+) ([\d.]+?)\.\.([\d.]*) (.*?) (?:-> (.*)|(applied|failed|unknown))$/.exec(
    line,
  );
  if (parts === null) throw new Error(`not an operation: ${line}`);
  const [, client, invoked, returned, args, reply, outcome = "ok"] = parts;
  const action = parseAction(args!.split(" "));
  return {
    client: Number(client),
    invokedAt: Number(invoked),
    returnedAt: returned === "" ? Infinity : Number(returned),
    keys: [key],
    action,
    outcome: outcome as Outcome,
    reply: reply === undefined ? null : parseReply(action, reply),
  };
}

function parseReply({ name }: StringAction, text: string): StringReply {
  if (text === "nil") return null;
  const isValue = name === "GET" || name === "GETSET" || name === "GETDEL" || name === "SET";
  return isValue ? text : Number(text);
}

function parseAction([name, ...rest]: readonly string[]): StringAction {
  const [first = "", second = ""] = rest;
  if (name === "SET") return parseSet(first, rest.slice(1));
  if (name === "GETSET" || name === "APPEND") return { name, value: first };
  if (name === "INCRBY") return { name, delta: Number(first) };
  if (name === "PEXPIRE") return { name, ms: Number(first) };
  if (name === "CAS") {
    return {
      name: "compare-and-set",
      expected: first === "nil" ? null : first,
      value: second,
    };
  }
  return { name: name as "GET" };
}

function parseSet(value: string, args: readonly string[]): SetAction {
  const has = (arg: string): boolean => args.includes(arg);
  const after = (arg: string): number => Number(args[args.indexOf(arg) + 1]);
  let expiry: Expiry = { kind: "none" };
  if (has("KEEPTTL")) expiry = { kind: "keep" };
  if (has("PX")) expiry = { kind: "after", ms: after("PX") };
  if (has("PXAT")) expiry = { kind: "at", ms: after("PXAT") };
  const onlyIf = has("NX") ? "absent" : has("XX") ? "present" : null;
  return setAction(value, { onlyIf, returnsOld: has("GET"), expiry });
}
