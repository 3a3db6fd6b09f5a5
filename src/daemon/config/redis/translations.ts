// The translations of Redis directives that need more than a new name. Each throws an
// `InvalidArgumentError` to reject a value.
import { BlockList, isIP } from "node:net";
import { networkInterfaces } from "node:os";
import { InvalidArgumentError } from "commander";
import { limits } from "../../../base/limits/limits.ts";
import { choice, parseBytes } from "../setting.ts";
import { serverSettings } from "../settings.ts";
import type { RedisSetup } from "./setup.ts";
import type { Directive } from "./syntax.ts";

const WILDCARDS = new Map([
  ["*", "0.0.0.0"],
  ["::*", "::"],
]);
const LOG_LEVELS: Readonly<Record<string, string>> = {
  debug: "debug",
  verbose: "debug",
  notice: "info",
  warning: "warn",
  nothing: "error",
};

/** The settings for diagnostics and tuning in which Redis accepts larger values than Kvorum. */
const ADJUSTABLE = new Set([
  "acllog-max-len",
  "busy-reply-threshold",
  "maxmemory-samples",
  "slowlog-max-len",
]);

/** Whether the value is outside the range of a setting that {@link translateTuning} adjusts. */
export function isOutOfRange(name: string, text: string): boolean {
  // In Redis, a threshold of 0 means no limit.
  const form = name === "busy-reply-threshold" ? /^\d+$/ : /^[1-9]\d*$/;
  if (!ADJUSTABLE.has(name) || !form.test(text)) return false;
  try {
    serverSettings.find((setting) => setting.name === name)!.parse(text);
    return false;
  } catch (error) {
    if (error instanceof InvalidArgumentError) return true;
    throw error;
  }
}

/** Copies a value, or uses the largest one that the setting accepts if it is out of range. */
export function translateTuning(setup: RedisSetup, directive: Directive, text: string): void {
  const { name } = directive;
  if (!isOutOfRange(name, text)) return setup.set(name, text, directive);
  // Only the setting's parser knows its range, so search for the upper end.
  let largest = 0;
  for (let step = 2 ** 31; step >= 1; step /= 2) {
    if (!isOutOfRange(name, String(largest + step))) largest += step;
  }
  setup.differences.add(`${name} is ${largest} instead of ${text}`);
  setup.set(name, String(largest), directive);
}

/** Translates `bind`, in which a leading dash marks an address that the host may not have. */
export function translateBind(setup: RedisSetup, directive: Directive, text: string): void {
  const hosts = text
    .trim()
    .split(/\s+/)
    .flatMap((word) => {
      const name = word.replace(/^-/, "");
      const host = WILDCARDS.get(name) ?? name;
      return word === name || isAvailable(host) ? [host] : [];
    });
  if (hosts.length === 0) throw new InvalidArgumentError("This host has none of the addresses.");
  // In Redis, this excludes other IPv4 hosts. In Kvorum, it does so only next to another address.
  if (hosts.join() === "::") hosts.push("127.0.0.1");
  setup.set("bind", hosts.join(","), directive);
}

function isAvailable(host: string): boolean {
  if (isIP(host) === 0 || host === "0.0.0.0") return true;
  const family = isIP(host) === 6 ? "ipv6" : "ipv4";
  const wanted = new BlockList();
  wanted.addAddress(host, family);
  return Object.values(networkInterfaces())
    .flatMap((list) => list ?? [])
    .some(({ address }) => (host === "::" ? isIP(address) === 6 : wanted.check(address, family)));
}

/** Every stock file has `appendfsync everysec`, so only a flag shows that the user chose it. */
export function translateFsync(setup: RedisSetup, directive: Directive, text: string): void {
  const mode = choice("always", "everysec", "no")(text);
  if (mode === "always" || directive.isFlag) setup.set("fsync", mode, directive);
  else setup.ignore(directive);
}

/** Translates Redis's names of log levels. */
export function translateLogLevel(setup: RedisSetup, directive: Directive, text: string): void {
  setup.set("log-level", LOG_LEVELS[choice(...Object.keys(LOG_LEVELS))(text)]!, directive);
}

/** Lowers `proto-max-bulk-len` to the largest value that Kvorum can store. */
export function translateBulkLimit(setup: RedisSetup, directive: Directive, text: string): void {
  const bytes = Math.min(parseBytes(text), limits.valueBytesMax);
  if (bytes < parseBytes(text)) setup.differences.add(`${directive.name} is lowered to ${bytes}`);
  setup.set(directive.name, String(bytes), directive);
}

/** Adds to the limits of earlier lines, because Redis has one line for each class of clients. */
export function translateOutputLimit(setup: RedisSetup, directive: Directive, text: string): void {
  const { name } = directive;
  const words = text.trim().split(/\s+/);
  if (words.length % 4 !== 0) {
    throw new InvalidArgumentError("Expected a class, a hard limit, a soft limit and seconds.");
  }
  while (words.length > 0) {
    const [given = "", hard = "", soft = "", seconds = ""] = words.splice(0, 4);
    const kind = choice("normal", "pubsub", "replica", "slave")(given);
    const isUnlimited = parseBytes(hard) + parseBytes(soft) === 0;
    if (kind === "pubsub" || (kind === "normal" && !isUnlimited)) {
      const earlier = String(setup.values.get(name)?.value ?? "");
      setup.set(name, [earlier, kind, hard, soft, seconds].join(" ").trim(), directive);
    } else setup.ignore({ name: `${name} ${kind}` });
  }
}
