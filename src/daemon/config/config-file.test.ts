// Tests the parsing of configuration files: encodings, line numbers, and random and corrupt files.
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { DbError } from "../../base/errors.ts";
import { corrupt } from "../../base/testing/corrupt.ts";
import { SimRandom } from "../../platform/simulated/sim-random.ts";
import { parseConfig, textFrom } from "./config-file.ts";
import { resolveServerConfig } from "./server-config.ts";
import { serverSettings } from "./settings.ts";
import { propertyRuns } from "../../../test/support/scale.ts";

const TEXT = 'port = 7000\nname = "grüße"\n';

test.each([
  ["UTF-8", Buffer.from(TEXT)],
  ["UTF-8 with a byte order mark", Buffer.from(`\uFEFF${TEXT}`)],
  ["UTF-16", Buffer.from(`\uFEFF${TEXT}`, "utf16le")],
  ["big-endian UTF-16", Buffer.from(`\uFEFF${TEXT}`, "utf16le").swap16()],
])("decodes %s", (_name, bytes) => {
  expect(textFrom(bytes)).toBe(TEXT);
});

const LINES = [
  "port = 7000",
  '"zone" = "n"',
  "http-port = 7001 # zone = 1",
  '"re\\u0071uirepass" = """\nport = 1\ndata = 2"""',
  "# data = 1",
  "",
  "join = [\n  'a:1', # port\n  'b:2',\n]",
  "log-level = 'warn'",
];

test.each([1, 2, 3])("reports the line number of each value, seed %i", (seed) => {
  const random = new SimRandom(seed);
  for (let count = 0; count < 200; count++) {
    const lines = LINES.filter(() => random.chance(0.7)).sort(() => random.fraction() - 0.5);
    const end = random.chance(0.5) ? "\n" : "\r\n";
    const text = lines.join("\n").replaceAll("\n", end);
    const locations = [...parseConfig(text, "f", serverSettings).values()].map((one) => one.source);
    let line = 1;
    const expected: string[] = [];
    for (const part of lines) {
      if (!/^(#|$)/.test(part)) expected.push(`f:${line}`);
      line += part.split("\n").length;
    }
    expect({ text, locations }).toEqual({ text, locations: expected });
  }
});

test.each([
  ["\n[[port]]", "f:2: "],
  ["port = 1\n[server]\nport = 2", "f:2: "],
  ["\n\n'a b' = 1", "f:3: "],
  ["port = 1\n__proto__ = 1", "f:2: "],
  ["port.x = 1", "f:1: "],
])("rejects %j at %s", (text, location) => {
  const read = (): unknown => parseConfig(text, "f", serverSettings);
  expect(read).toThrow(location);
});

test("identifies a no-break space in the error", () => {
  const read = (): unknown => parseConfig("port =\u00A07000", "kvorum.toml", serverSettings);
  expect(read).toThrow("kvorum.toml:1:7: invalid TOML: this line contains a no-break space");
});

const VALUES = [
  ..."6379 0 -1 65536 1e3 6379.0 0x18EB 1_000 +5 9007199254740993 1e400 inf nan true".split(" "),
  ...`'x' "" "yes" "no" "500mb" "60s" "10%" "always" "disk" "200" "\\u0000" "a,b"`.split(" "),
  ...`"127.0.0.1:5" "[::1]:5" "127.0.0.1," [] ["a","b"] [1,2] [['a']] {a=1} 1979-05-27`.split(" "),
  '"""\na\n"""',
];
const ODD_NAMES = ["__proto__", "constructor", "a.b", '"port"', "Port", "peer_port"];

const anyName = fc.oneof(
  { weight: 15, arbitrary: fc.constantFrom(...serverSettings.map(({ name }) => name)) },
  fc.constantFrom(...ODD_NAMES),
);
const anyLine = fc.oneof(
  { weight: 15, arbitrary: fc.tuple(anyName, fc.constantFrom(...VALUES)) },
  fc.constantFrom(["[server]"], ["[[port]]"], ["# x"], [""]),
);
const anyFile = fc
  .tuple(fc.array(anyLine, { minLength: 1, maxLength: 3 }), fc.constantFrom("\n", "\r\n"))
  .map(([lines, end]) => lines.map((parts) => parts.join(" = ")).join(end))
  .chain((text) => fc.constantFrom(Buffer.from(text), Buffer.from(`\uFEFF${text}`, "utf16le")));

/** Returns the result, or the `DbError` that was thrown. Other errors are rethrown. */
function resultOrError<T>(read: () => T): T | DbError {
  try {
    return read();
  } catch (error) {
    if (error instanceof DbError) return error;
    throw error;
  }
}

test.each([
  { what: "random", files: anyFile, seed: 1 },
  { what: "corrupt", files: corrupt(anyFile), seed: 2 },
])("a $what file is accepted, or rejected with a valid line number", async ({ files, seed }) => {
  const counts = { rejected: 0, accepted: 0 };
  const check = (bytes: Uint8Array): void => {
    const text = textFrom(Buffer.from(bytes));
    const read = resultOrError(() => parseConfig(text, "f", serverSettings));
    const locations =
      read instanceof DbError ? [read.message] : [...read.values()].map(({ source }) => source);
    const lacksLine = (location: string): boolean => {
      const line = Number(/^f:(\d+)(?::|$)/.exec(location)?.[1]);
      return !(line >= 1 && line <= text.split("\n").length);
    };
    expect(locations.filter(lacksLine)).toEqual([]);
    if (read instanceof DbError) {
      counts.rejected++;
      return;
    }
    const values = new Map([...read].map(([name, { value }]) => [name, value]));
    const config = resultOrError(() => resolveServerConfig(values));
    if (config instanceof DbError) return;
    const numbers = Object.entries(config).filter(([, value]) => typeof value === "number");
    expect(numbers.filter(([, value]) => !Number.isFinite(value))).toEqual([]);
    counts.accepted++;
  };
  await fc.assert(fc.property<[Uint8Array]>(files, check), propertyRuns(4_000, seed));
  expect(Math.min(counts.rejected, counts.accepted)).toBeGreaterThan(40);
});
