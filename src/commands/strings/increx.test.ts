// Tests the sums, bounds, TTL options and errors of INCREX, as in Redis 8.8.
import { beforeEach, expect, test } from "vitest";
import { CommandTester } from "../testing/command-tester.ts";
import { type CommandCase, runLines, SYNTAX } from "../testing/run-lines.ts";

const MAX = 9_223_372_036_854_775_807n;
const BOUNDS = "-ERR LBOUND can't be greater than UBOUND";
/** Twice this value overflows a long double. */
const BIG = String(2n ** 16383n);

let tester: CommandTester;
beforeEach(() => {
  tester = new CommandTester();
  tester.reply.protocol = 2;
});

const cases: Record<string, CommandCase[]> = {
  "adds one, or a number": [
    ["INCREX a", [1, 1]],
    ["INCREX a BYINT 5", [6, 5]],
    ["increx a byint -10", [-4, -10]],
    ["INCREX a BYFLOAT 0.25", ["-3.75", "0.25"]],
    ["GET a", "-3.75"],
    ["INCREX f BYFLOAT 0.1", ["0.1", "0.1"]],
    ["INCREX f BYFLOAT 0.2", ["0.3", "0.2"]],
  ],
  "leaves the key alone when the sum is out of bounds": [
    ["SET k 10", "+OK"],
    ["INCREX k BYINT 5 UBOUND 15", [15, 5]],
    ["INCREX k BYINT 5 UBOUND 19 EX 100", [15, 0]],
    ["INCREX k BYINT -5 LBOUND 11", [15, 0]],
    ["INCREX k LBOUND 20", [15, 0]],
    ["INCREX k BYFLOAT 0.5 UBOUND 15.25", ["15", "0"]],
    ["TTL k", -1],
    ["INCREX new UBOUND 0", [0, 0]],
    ["EXISTS new", 0],
    ["SET k 9223372036854775807", "+OK"],
    ["INCREX k", [MAX, 0]],
    [["SET", "f", BIG], "+OK"],
    [
      ["INCREX", "f", "BYFLOAT", BIG],
      [BIG, "0"],
    ],
  ],
  "clamps to the bound with SATURATE": [
    ["SET k 10", "+OK"],
    ["INCREX k BYINT 5 UBOUND 12 SATURATE", [12, 2]],
    ["INCREX k BYINT 5 UBOUND 5 SATURATE", [5, -7]],
    ["INCREX k BYINT -5 LBOUND 20 SATURATE EX 100", [20, 15]],
    ["TTL k", 100],
    ["INCREX k BYFLOAT 5.5 UBOUND 22.5 SATURATE", ["22.5", "2.5"]],
    ["INCREX new LBOUND 5 SATURATE", [5, 5]],
    ["SET k 9223372036854775800", "+OK"],
    ["INCREX k BYINT 10 SATURATE", [MAX, 7]],
    [
      "INCREX k BYINT -5 UBOUND -9223372036854775808 SATURATE",
      "-ERR applied increment would overflow",
    ],
    ["GET k", String(MAX)],
    ["SET k 1", "+OK"],
    [
      "INCREX k BYFLOAT 1 LBOUND inf UBOUND inf SATURATE",
      "-ERR applied increment would be Infinity",
    ],
  ],
  "sets, keeps or removes the TTL": [
    ["INCREX k EX 100", [1, 1]],
    ["TTL k", 100],
    ["INCREX k", [2, 1]],
    ["INCREX k PX 5000 ENX", [3, 1]],
    ["TTL k", 100],
    ["INCREX k PX 5000", [4, 1]],
    ["PTTL k", 5000],
    ["INCREX k PERSIST", [5, 1]],
    ["TTL k", -1],
    ["INCREX k ENX PXAT 1700000009000", [6, 1]],
    ["PTTL k", 9000],
    ["INCREX k EXAT 1 ENX", [7, 1]],
    ["INCREX k EXAT 1", [8, 1]],
    ["EXISTS k", 0],
    ["INCREX k EXAT 1", [1, 1]],
    ["EXISTS k", 0],
  ],
  "rejects invalid arguments and values": [
    ["RPUSH list 1", 1],
    ["INCREX list", "-WRONGTYPE Operation against a key holding the wrong kind of value"],
    ["SET k abc", "+OK"],
    ["INCREX k", "-ERR value is not an integer or out of range"],
    ["INCREX k BYFLOAT 1", "-ERR value is not a valid float"],
    ["SET k inf", "+OK"],
    ["INCREX k BYFLOAT 1", "-ERR value cannot be Infinity"],
    ["INCREX a BYINT 1.5", "-ERR Increment is not an integer or out of range"],
    ["INCREX a BYFLOAT nan", "-ERR Increment is not a valid float"],
    ["INCREX a BYFLOAT -inf", "-ERR BYFLOAT increment cannot be Infinity"],
    ["INCREX a LBOUND 1.5", "-ERR LBOUND is not an integer or out of range"],
    ["INCREX a UBOUND inf", "-ERR UBOUND is not an integer or out of range"],
    ["INCREX a BYFLOAT 1 UBOUND x", "-ERR UBOUND is not a valid float"],
    ["INCREX a LBOUND 2 UBOUND 1", BOUNDS],
    ["INCREX a BYFLOAT 1 UBOUND -inf", BOUNDS],
    ["INCREX a ENX", "-ERR ENX flag requires an expiration"],
    ["INCREX a EX 0", "-ERR invalid expire time in 'increx' command"],
    ["INCREX a EX x", "-ERR value is not an integer or out of range"],
    ["INCREX a BYINT", SYNTAX],
    ["INCREX a BYINT 1 BYFLOAT 1", SYNTAX],
    ["INCREX a UBOUND 1 UBOUND 1", SYNTAX],
    ["INCREX a EX 1 PERSIST", SYNTAX],
    ["INCREX a PERSIST ENX", SYNTAX],
    ["INCREX a __proto__ 1", SYNTAX],
    ["EXISTS a", 0],
  ],
};

test.each(Object.entries(cases))("INCREX %s", (_name, lines) => {
  expect(runLines(tester, lines)).toEqual([]);
});
