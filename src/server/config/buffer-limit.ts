// `client-output-buffer-limit`: Redis's form of four words for each class of clients; here a hard
// limit for all, and a soft one for those who listen to channels.
import type { RespServer } from "../core/resp-server.ts";
import type { SubscriberBuffer } from "../core/server-options.ts";
import { type Parameter, tunable } from "./parameter.ts";
import { type Read, readInteger, readMemory } from "./values.ts";

const CLASSES = new Set(["normal", "slave", "replica", "pubsub"]);
const BYTES_MIN = 1024 * 1024;
const LIMIT_BYTES_MAX = 64 * 1024 ** 3;

function show({ options }: RespServer): string {
  const limit = options.outputBufferBytesMax;
  const { hardBytes, softBytes, softMs } = options.subscriberBuffer;
  const subscribers = `${hardBytes} ${softBytes} ${softMs / 1000}`;
  return `normal ${limit} 0 0 slave ${limit} 0 0 pubsub ${subscribers}`;
}

/** The classes that are given. */
interface Limits {
  normal?: SubscriberBuffer;
  pubsub?: SubscriberBuffer;
}

/** Reads `normal 64mb 0 0 pubsub 32mb 8mb 60`. */
function read(text: string): Read<Limits> {
  const words = text.split(" ").filter((part) => part !== "");
  if (words.length === 0 || words.length % 4 !== 0) {
    return { error: "Wrong number of arguments in buffer limit configuration." };
  }
  const value: Limits = {};
  for (let at = 0; at < words.length; at += 4) {
    const kind = words[at]!.toLowerCase();
    if (!CLASSES.has(kind)) {
      return { error: "Invalid client class specified in buffer limit configuration." };
    }
    const limits = readLimits(words[at + 1]!, words[at + 2]!, words[at + 3]!);
    if ("error" in limits) return limits;
    if (kind === "pubsub") value.pubsub = limits.value;
    else if (limits.value.softBytes !== 0) return { error: "only pubsub has a soft limit" };
    else if (kind === "normal") value.normal = limits.value;
  }
  return { value };
}

function readLimits(hard: string, soft: string, seconds: string): Read<SubscriberBuffer> {
  const limit = readMemory(hard, 0, LIMIT_BYTES_MAX);
  const softLimit = readMemory(soft, 0, LIMIT_BYTES_MAX);
  const softSeconds = readInteger(seconds, 0, 2 ** 31 - 1);
  if ("error" in limit || "error" in softLimit || "error" in softSeconds) {
    return { error: "Error in hard, soft or soft_seconds setting in buffer limit configuration." };
  }
  const softMs = softSeconds.value * 1000;
  return { value: { hardBytes: limit.value, softBytes: softLimit.value, softMs } };
}

/** The limit on what waits to be sent to a client. */
export const outputBufferLimit: Parameter = tunable({
  name: "client-output-buffer-limit",
  value: "limits",
  standard: "normal 128mb 0 0 pubsub 32mb 8mb 60",
  summary: "Bytes that may wait to be sent to a client before it is closed.",
  get: show,
  read,
  set: ({ options }, { normal, pubsub }) => {
    if (normal !== undefined && normal.hardBytes < BYTES_MIN) {
      return "the hard limit of normal clients must be 1mb or more: no client is without a limit";
    }
    if (normal !== undefined) options.outputBufferBytesMax = normal.hardBytes;
    if (pubsub !== undefined) options.subscriberBuffer = pubsub;
    return null;
  },
});
