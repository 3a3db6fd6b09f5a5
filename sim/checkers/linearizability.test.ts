// Tests the linearizability checker and its explanations on handwritten histories of one key.
import { describe, expect, test } from "vitest";
import { checkLinearizability } from "./linearizability.ts";
import { stringModel } from "./string-model.ts";
import { parseHistory } from "./testing/string-histories.ts";

interface Case {
  readonly name: string;
  readonly history: readonly string[];
}

const model = stringModel({ shardClockErrorMs: 100, skewMs: 0 });

function check(history: readonly string[], stepsMax = 100_000) {
  return checkLinearizability(parseHistory(history), model, { stepsMax });
}

const LINEARIZABLE: Case[] = [
  {
    name: "a write that was executed, but whose reply was not stored",
    history: ["1 0..1 INCRBY 2 applied", "2 2..3 GET -> 2"],
  },
  { name: "an empty history", history: [] },
  { name: "nil from a key that was never set", history: ["1 0..1 GET -> nil"] },
  {
    name: "a write followed by a read of its value",
    history: ["1 0..1 SET a -> OK", "2 2..3 GET -> a"],
  },
  {
    name: "concurrent reads that see the value before and after a write",
    history: ["1 0..9 SET a -> OK", "2 1..2 GET -> nil", "3 3..4 GET -> a"],
  },
  {
    name: "a stale read that is invoked at the instant at which a write returns",
    history: ["1 0..5 SET a -> OK", "2 5..6 GET -> nil"],
  },
  {
    name: "concurrent writes in either order",
    history: ["1 0..9 SET a -> OK", "2 0..9 SET b -> OK", "3 10..11 GET -> a"],
  },
  {
    name: "an indeterminate write that never takes effect",
    history: ["1 0..5 SET a unknown", "2 6..7 GET -> nil", "2 8..9 GET -> nil"],
  },
  {
    name: "an indeterminate write that takes effect late",
    history: ["1 0..5 SET a unknown", "2 6..7 GET -> nil", "2 8..9 GET -> a"],
  },
  {
    name: "an indeterminate write that takes effect between two other writes",
    history: [
      "1 0..1 SET a unknown",
      "2 2..3 SET b -> OK",
      "2 4..5 GET -> a",
      "2 6..7 SET c -> OK",
      "2 8..9 GET -> c",
    ],
  },
  {
    name: "many indeterminate increments, of which three take effect",
    history: [
      ...Array.from(
        { length: 30 },
        (_, place) => `${place} ${place}..${place + 1} INCRBY 1 unknown`,
      ),
      "90 100..101 GET -> 2",
      "90 102..103 INCRBY 1 -> 4",
    ],
  },
  {
    name: "many indeterminate writes, of which two are read",
    history: [
      ...Array.from(
        { length: 30 },
        (_, place) => `${place} ${place}..${place + 1} SET v${place} unknown`,
      ),
      "90 100..101 GET -> v20",
      "90 102..103 GET -> v3",
      "90 104..105 SET x -> OK",
      "90 106..107 GET -> x",
    ],
  },
  {
    name: "a failed write that is not visible",
    history: ["1 0..1 SET a failed", "1 2..3 GET -> nil"],
  },
  {
    name: "concurrent SET NX commands with one winner",
    history: ["1 0..5 SET a NX -> OK", "2 0..5 SET b NX -> nil", "3 6..7 GET -> a"],
  },
  {
    name: "SET XX that succeeds only on an existing key",
    history: ["1 0..1 SET a XX -> nil", "1 2..3 SET b -> OK", "1 4..5 SET c XX GET -> b"],
  },
  {
    name: "SET NX GET that returns the existing value",
    history: ["1 0..1 SET a NX GET -> nil", "1 2..3 SET b NX GET -> a", "1 4..5 GET -> a"],
  },
  {
    name: "a sequence of different string commands",
    history: [
      "1 0..1 APPEND ab -> 2",
      "1 2..3 APPEND c -> 3",
      "1 4..5 STRLEN -> 3",
      "1 6..7 GETSET 7 -> abc",
      "1 8..9 INCRBY -2 -> 5",
      "1 10..11 EXISTS -> 1",
      "1 12..13 GETDEL -> 5",
      "1 14..15 EXISTS -> 0",
      "1 16..17 DEL -> 0",
      "1 18..19 INCRBY 3 -> 3",
      "1 20..21 DEL -> 1",
      "1 22..23 STRLEN -> 0",
    ],
  },
  {
    name: "compare-and-set on a missing key, and then on a value",
    history: ["1 0..1 CAS nil a -> 1", "2 2..3 CAS a b -> 1", "3 2..9 CAS a c -> nil"],
  },
  {
    name: "an indeterminate compare-and-set whose comparison fails",
    history: ["1 0..1 SET a -> OK", "2 2..3 CAS b c unknown", "1 4..5 GET -> a"],
  },
];

const VIOLATIONS: Case[] = [
  {
    name: "a lost write that was executed, but whose reply was not stored",
    history: ["1 0..1 SET a applied", "2 2..3 GET -> nil"],
  },
  { name: "a value that was never written", history: ["1 0..1 GET -> a"] },
  { name: "a lost write", history: ["1 0..1 SET a -> OK", "2 2..3 GET -> nil"] },
  {
    name: "a stale read",
    history: ["1 0..1 SET a -> OK", "1 2..3 SET b -> OK", "2 4..5 GET -> a"],
  },
  {
    name: "a concurrent write that one read sees and a later read does not",
    history: ["1 0..9 SET a -> OK", "2 1..2 GET -> a", "3 3..4 GET -> nil"],
  },
  {
    name: "a failed write that is visible",
    history: ["1 0..1 SET a failed", "1 2..3 GET -> a"],
  },
  {
    name: "an indeterminate write that is visible before its invocation",
    history: ["2 0..1 GET -> a", "1 2..3 SET a unknown"],
  },
  {
    name: "an indeterminate write that takes effect twice",
    history: ["1 0..1 SET a unknown", "2 2..3 GET -> a", "2 4..5 SET b -> OK", "2 6..7 GET -> a"],
  },
  {
    name: "more increments than were sent",
    history: ["1 0..1 INCRBY 1 unknown", "2 0..1 INCRBY 1 unknown", "3 2..3 INCRBY 1 -> 4"],
  },
  {
    name: "a lost increment",
    history: ["1 0..5 INCRBY 1 -> 1", "2 0..5 INCRBY 1 -> 1"],
  },
  {
    name: "two winners of SET NX",
    history: ["1 0..5 SET a NX -> OK", "2 0..5 SET b NX -> OK"],
  },
  {
    name: "two winners of one compare-and-set",
    history: ["1 0..1 SET a -> OK", "1 2..9 CAS a b -> 1", "2 2..9 CAS a c -> 1"],
  },
  {
    name: "two GETDEL commands that return the same value",
    history: ["1 0..1 SET a -> OK", "1 2..9 GETDEL -> a", "2 2..9 GETDEL -> a"],
  },
  {
    name: "a deleted key that reappears",
    history: ["1 0..1 SET a -> OK", "1 2..3 DEL -> 1", "1 4..5 GET -> a"],
  },
  {
    name: "an append that is applied twice",
    history: ["1 0..1 APPEND ab -> 2", "2 2..3 STRLEN -> 4"],
  },
];

describe("checkLinearizability", () => {
  test.each(LINEARIZABLE)("accepts $name", ({ history }) => {
    expect(check(history)).toEqual({
      checkedCount: history.length,
      findings: [],
      undecided: [],
    });
  });

  test.each(VIOLATIONS)("reports $name", ({ history }) => {
    const { findings, undecided } = check(history);
    expect(undecided).toEqual([]);
    expect(findings.map(({ rule }) => rule)).toEqual(["not linearizable"]);
  });

  test("checks each key separately, and lists the undecided keys", () => {
    const fine = parseHistory(["1 0..1 SET a -> OK", "1 2..3 GET -> a"]);
    const other = parseHistory(["1 0..1 GET -> x"], "other");
    const history = [...fine, ...other];
    expect(checkLinearizability(history, model).findings).toHaveLength(1);
    const { findings, undecided } = checkLinearizability(history, model, { stepsMax: 0 });
    expect(findings).toEqual([]);
    expect(undecided).toEqual([
      "key k: gave up on 2 operations at 1 steps",
      "key other: gave up on 1 operations at 1 steps",
    ]);
  });

  test("reports a key as undecided if concurrency exhausts the step limit", () => {
    const writes = Array.from({ length: 18 }, (_, place) => `${place} 0..9 SET ${place} -> OK`);
    expect(check([...writes, "90 1..9 GET -> x"], 10_000).undecided).toHaveLength(1);
  });
});

const EXPIRIES: (Case & { readonly isValid: boolean })[] = [
  {
    name: "accepts a key that exists before its deadline and not after it",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 700..701 GET -> a", "1 1300..1301 GET -> nil"],
    isValid: true,
  },
  {
    name: "accepts a key that expires early, within the clock error",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 900..901 GET -> nil"],
    isValid: true,
  },
  {
    name: "accepts a key that expires late, within the clock error",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 1100..1101 GET -> a"],
    isValid: true,
  },
  {
    name: "reports a key that expires much too early",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 500..501 GET -> nil"],
    isValid: false,
  },
  {
    name: "reports a key that exists long after its deadline",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 1500..1501 GET -> a"],
    isValid: false,
  },
  {
    name: "reports an expired key that reappears",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 990..991 GET -> nil", "2 995..996 GET -> a"],
    isValid: false,
  },
  {
    name: "accepts concurrent reads that disagree on whether the key has expired",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 990..999 GET -> nil", "2 990..999 GET -> a"],
    isValid: true,
  },
  {
    name: "applies the clock error only once to an absolute deadline",
    history: ["1 0..1 SET a PXAT 1000 -> OK", "1 1110..1111 GET -> a"],
    isValid: false,
  },
  {
    name: "reports a key that outlives its deadline after SET KEEPTTL",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 2..3 SET b KEEPTTL -> OK", "1 2000..2001 GET -> b"],
    isValid: false,
  },
  {
    name: "accepts that a plain SET removes the deadline",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 2..3 SET b -> OK", "1 2000..2001 GET -> b"],
    isValid: true,
  },
  {
    name: "reports a key that expires after a plain SET",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 2..3 SET b -> OK", "1 2000..2001 GET -> nil"],
    isValid: false,
  },
  {
    name: "accepts that INCRBY and APPEND keep the deadline",
    history: [
      "1 0..1 SET 4 PX 1000 -> OK",
      "1 2..3 INCRBY 1 -> 5",
      "1 4..5 APPEND 0 -> 2",
      "1 500..501 GET -> 50",
      "1 1300..1301 EXISTS -> 0",
      "1 1302..1303 INCRBY 1 -> 1",
    ],
    isValid: true,
  },
  {
    name: "accepts that PERSIST removes the deadline",
    history: [
      "1 0..1 SET a PX 1000 -> OK",
      "1 2..3 PERSIST -> 1",
      "1 4..5 PERSIST -> 0",
      "1 6..7 PTTL -> -1",
      "1 2000..2001 GET -> a",
    ],
    isValid: true,
  },
  {
    name: "accepts that PEXPIRE sets a deadline",
    history: [
      "1 0..1 PEXPIRE 1000 -> 0",
      "1 2..3 SET a -> OK",
      "1 4..5 PEXPIRE 1000 -> 1",
      "1 6..7 PTTL -> 998",
      "1 2000..2001 PTTL -> -2",
    ],
    isValid: true,
  },
  {
    name: "reports a PTTL reply that is far from the deadline",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 2..3 PTTL -> 600"],
    isValid: false,
  },
  {
    name: "accepts a successful SET NX on a key that may have expired",
    history: ["1 0..1 SET a PX 1000 -> OK", "1 950..951 SET b NX -> OK", "1 2000..2001 GET -> b"],
    isValid: true,
  },
  {
    name: "accepts an indeterminate write with a TTL that takes effect and expires late",
    history: [
      "1 0..1 SET a PX 1000 unknown",
      "2 5000..5001 GET -> nil",
      "2 5100..5101 GET -> a",
      "2 9000..9001 GET -> nil",
    ],
    isValid: true,
  },
  {
    name: "reports an indeterminate write with a TTL that expires too early",
    history: [
      "1 5000..5001 SET a PX 1000 unknown",
      "2 5010..5011 GET -> a",
      "2 5100..5101 GET -> nil",
    ],
    isValid: false,
  },
];

describe("expiration", () => {
  test.each(EXPIRIES)("$name", ({ history, isValid }) => {
    const { findings, undecided } = check(history);
    expect(undecided).toEqual([]);
    expect(findings.length === 0).toBe(isValid);
  });

  test("widens the clock error by the clock skew", () => {
    const history = parseHistory(["1 0..1 SET a PX 1000 -> OK", "1 500..501 GET -> nil"]);
    const skewed = stringModel({ shardClockErrorMs: 100, skewMs: 200 });
    expect(checkLinearizability(history, skewed).findings).toEqual([]);
  });
});

describe("the explanation of a violation", () => {
  test("lists the contradicting operations, and the one that cannot be linearized", () => {
    const noise = Array.from(
      { length: 40 },
      (_, place) =>
        `9 ${place * 10}..${place * 10 + 9} GET -> ${place < 11 ? "nil" : place < 21 ? "a" : "b"}`,
    );
    const { findings } = check([
      ...noise,
      "1 100..105 SET a -> OK",
      "1 200..205 SET b -> OK",
      "2 300..305 GET -> a",
      "2 310..315 GET -> nil",
    ]);
    expect(findings[0]!.text.split("\n")).toEqual([
      "key k: these contradict each other, whatever the other 42 did, 31 of them before:",
      "  c9 290..299 GET k -> b",
      "  c2 300..305 GET k -> a",
      "the longest order that can be:",
      "  c9 290..299 GET k -> b",
      "and then there is no place for:",
      "  c2 300..305 GET k -> a",
      "others about a:",
      ...noise.slice(11, 21).map((line) => `  c${line.replace("GET", "GET k")}`),
      "  c1 100..105 SET k a -> OK",
    ]);
  });

  test("keeps every operation that the contradiction needs", () => {
    const { findings } = check(["1 0..1 SET a -> OK", "1 2..3 SET b -> OK", "2 4..5 GET -> nil"]);
    expect(findings[0]!.text.split("\n")).toEqual([
      "key k: these contradict each other, whatever the other 1 did, 1 of them before:",
      "  c1 2..3 SET k b -> OK",
      "  c2 4..5 GET k -> nil",
      "the longest order that can be:",
      "  c1 2..3 SET k b -> OK",
      "and then there is no place for:",
      "  c2 4..5 GET k -> nil",
    ]);
  });

  test("is omitted for keys beyond explainedKeysMax", () => {
    const history = ["a", "b"].flatMap((key) => parseHistory(["1 0..1 GET -> x"], key));
    const { findings } = checkLinearizability(history, model, { explainedKeysMax: 1 });
    expect(findings[1]).toEqual({
      rule: "not linearizable",
      text: "key b: 1 operations, not explained",
    });
  });
});
