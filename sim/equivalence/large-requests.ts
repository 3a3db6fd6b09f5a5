// Draws requests that run many commands on the keys of two slots: transactions, and loops that end
// on a reply. Some of the commands find nothing, because their data is missing or has expired.
import { limits } from "../../src/base/limits/limits.ts";
import type { SimRandom } from "../../src/platform/simulated/sim-random.ts";
import { itemsOf, type ReplyValue, textOf } from "../../src/resp/reply-reader.ts";
import type { Words } from "./draw.ts";

/** One request, with the pipelines around it. Each pipeline is one command or one transaction. */
export interface LargeRequest {
  readonly description: string;
  /** A text that only this request contains. */
  readonly marker: string;
  readonly setup: readonly Words[];
  /** A read that returns 0 once the short-lived data of the setup has expired, or null. */
  readonly expiryProbe: Words | null;
  readonly request: readonly Words[];
  /** Reads the contents of the keys, and deletes them. */
  readonly cleanup: readonly Words[];
  readonly isScript: boolean;
  readonly hasUndeclaredKey: boolean;
  /** The most calls into which a cross-shard rule divides one of the commands. */
  readonly callsPerCommand: number;
}

type Kind = "list" | "set" | "zset";

interface Form {
  readonly source: Kind;
  readonly target: Kind;
  readonly callsPerCommand: number;
  /** A command of a transaction, in which `#` is an element, or the body of a script. */
  readonly text: string;
}

const COMMANDS: readonly Form[] = [
  { source: "list", target: "list", callsPerCommand: 2, text: "RPOPLPUSH source target" },
  { source: "list", target: "list", callsPerCommand: 2, text: "LMOVE source target LEFT RIGHT" },
  { source: "list", target: "list", callsPerCommand: 4, text: "LMOVEM source target LEFT LEFT" },
  { source: "set", target: "set", callsPerCommand: 4, text: "SMOVE source target #" },
];

const LOOPS: readonly Form[] = [
  {
    source: "zset",
    target: "list",
    callsPerCommand: 1,
    text: `while true do
      local job = call('ZRANGEBYSCORE', source, '-inf', '+inf', 'LIMIT', 0, 1)[1]
      if not job then break end
      call('ZREM', source, job)
      call('LPUSH', target, job)
    end`,
  },
  {
    source: "list",
    target: "set",
    callsPerCommand: 1,
    text: `while call('LLEN', source) > 0 do
      call('SADD', target, call('LPOP', source) or 'none')
    end`,
  },
  {
    source: "list",
    target: "list",
    callsPerCommand: 2,
    text: "while call('RPOPLPUSH', source, target) do end",
  },
  {
    source: "set",
    target: "set",
    callsPerCommand: 4,
    text: "for at = 0, tonumber(ARGV[2]) - 1 do call('SMOVE', source, target, 'e' .. at) end",
  },
];

/** The target is declared, or else it is reversed, so that the server cannot recognize it. */
const SCRIPT_HEAD = `local source, target, count = KEYS[1], KEYS[2] or string.reverse(ARGV[3]), 0
local function call(...) count = count + 1 return redis.call(...) end`;

const TRANSACTION_SIZES = [30, 200, 200, 1_000, 2_000];
/** These are smaller, because a simulated thread repeats its script for each call. */
const LOOP_SIZES = [3, 10, 30, 100];
/** More than a queued command counts toward `transactionBytesMax`. */
const QUEUED_BYTES_MAX = 128;
const TTL_MS: readonly [number, number] = [1, 60];

function fill(kind: Kind, key: string, numbers: readonly number[]): Words[] {
  if (numbers.length === 0) return [];
  if (kind === "zset") return [["ZADD", key, ...numbers.flatMap((at) => [`${at}`, `e${at}`])]];
  return [[kind === "list" ? "RPUSH" : "SADD", key, ...numbers.map((at) => `e${at}`)]];
}

function read(kind: Kind, key: string): Words {
  return kind === "set"
    ? ["SMEMBERS", key]
    : [kind === "list" ? "LRANGE" : "ZRANGE", key, "0", "-1"];
}

function transaction(commands: readonly Words[]): Words[] {
  return [["MULTI"], ...commands, ["EXEC"]];
}

/** Returns a command that lets a key or every other one of its members expire, and its probe. */
function drawExpiry(
  random: SimRandom,
  kind: Kind,
  key: string,
  numbers: readonly number[],
): [Words, Words] {
  const ms = `${random.between(...TTL_MS)}`;
  if (kind === "list" || numbers.length === 0 || random.chance(0.3))
    return [
      ["PEXPIRE", key, ms],
      ["EXISTS", key],
    ];
  const members = numbers.filter((_, at) => at % 2 === 0).map((at) => `e${at}`);
  const rest = [key, ms, "MEMBERS", `${members.length}`, ...members];
  return kind === "set"
    ? [
        ["SPEXPIRE", ...rest],
        ["SISMEMBER", key, members[0]!],
      ]
    : [
        ["ZPEXPIRE", ...rest],
        ["ZCOUNT", key, `${numbers[0]!}`, `${numbers[0]!}`],
      ];
}

/**
 * @param name A name that no other request has.
 * @param tags The hash tags of the source and the target.
 */
export function drawLargeRequest(
  random: SimRandom,
  name: string,
  tags: readonly [string, string],
): LargeRequest {
  const pick = <T>(of: readonly T[]): T => of[random.between(0, of.length - 1)]!;
  const [source, target] = [`${name}:s{${tags[0]}}`, `${name}:t{${tags[1]}}`];
  const marker = `${name}:marker{${tags[0]}}`;
  const isScript = random.chance(0.5);
  const form = pick(isScript ? LOOPS : COMMANDS);
  const queuedMax = Math.min(
    limits.transactionCommandsMax,
    limits.transactionBytesMax / QUEUED_BYTES_MAX,
  );
  const size = isScript
    ? pick(LOOP_SIZES)
    : Math.min(pick(TRANSACTION_SIZES), Math.floor(queuedMax) - 1);
  const all = Array.from({ length: size }, (_, at) => at);
  const fraction = pick([1, 1, 0.5, 0.5, 0.5, 0]);
  const present = all.filter(() => random.chance(fraction));
  const older = [size, size + 1];
  const [expire, expiryProbe] = random.chance(0.6)
    ? [null, null]
    : random.chance(0.6)
      ? drawExpiry(random, form.source, source, present)
      : drawExpiry(random, form.target, target, older);
  const hasUndeclaredKey = isScript && random.chance(0.2);
  const keys = hasUndeclaredKey ? ["1", source] : ["2", source, target];
  const args = [marker, `${size}`, target.split("").toReversed().join("")];
  const command = (at: number): Words =>
    form.text.split(" ").map((word) => ({ source, target, "#": `e${at}` })[word] ?? word);
  const text = form.text.replaceAll(/\s+/gu, " ");
  const expiry = expire === null ? "" : `, after ${expire.slice(0, 2).join(" ")}`;
  return {
    description: `${text} (size ${size}, ${present.length} elements in ${source}${expiry})`,
    marker,
    setup: transaction([
      ...fill(form.source, source, present),
      ...fill(form.target, target, older),
      ...(expire === null ? [] : [expire]),
    ]),
    expiryProbe,
    request: isScript
      ? [["EVAL", `${SCRIPT_HEAD}\n${form.text}\nreturn count`, ...keys, ...args]]
      : transaction([...all.map(command), ["EXISTS", marker]]),
    cleanup: transaction([
      read(form.source, source),
      read(form.target, target),
      ["DEL", source, target],
    ]),
    isScript,
    hasUndeclaredKey,
    callsPerCommand: form.callsPerCommand,
  };
}

/** Returns the number of commands that a request has run, given its last reply. */
export function commandCountOf({ isScript }: LargeRequest, reply: ReplyValue): number {
  return isScript ? Number(textOf(reply)) : itemsOf(reply).length;
}
