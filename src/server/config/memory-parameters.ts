// Parameters of memory: its limit, and what goes at it.
import { COMMAND_WORK_MAX } from "../../commands/work.ts";
import { EVICTION_POLICIES } from "../../replica/removals/eviction-policy.ts";
import { live, type Parameter, shared, tunable } from "./parameter.ts";
import { readInteger, readMemory, readWord, UNBOUNDED } from "./values.ts";

const INTEGER_MAX = 2 ** 31 - 1;
const SAMPLES_MAX = 64;

/** Set for all nodes: whoever leads writes it into the log. */
const workParameter: Parameter = tunable({
  name: "command-work-max",
  value: "elements",
  standard: String(COMMAND_WORK_MAX),
  summary:
    "Elements that one command may look at (unions and the like): it holds up all nodes; 0: any.",
  get: ({ node }) => String(node.settings.commandWorkMax),
  read: (text) => readInteger(text, 0, INTEGER_MAX),
  set: ({ node }, value) => node.change("commandWorkMax", value),
});

/** What may be used, and what goes then. The leader decides, and any node may come to lead. */
const evictionParameters: readonly Parameter[] = [
  live({
    name: "maxmemory",
    summary: "Bytes of data above which keys are evicted or writes refused; 0: no limit.",
    get: ({ node }) => String(node.settings.maxMemoryBytes),
    read: (text) => readMemory(text, 0, UNBOUNDED),
    set: ({ node }, value) => node.change("maxMemoryBytes", value),
  }),
  live({
    name: "maxmemory-policy",
    summary: "What goes when memory is full.",
    get: ({ node }) => node.settings.maxMemoryPolicy,
    read: (text) => readWord(text, EVICTION_POLICIES),
    set: ({ node }, value) => node.change("maxMemoryPolicy", value),
  }),
  tunable({
    name: "maxmemory-samples",
    value: "n",
    standard: "5",
    summary: "Keys looked at for each one that must go.",
    get: ({ node }) => String(node.settings.maxMemorySamples),
    read: (text) => readInteger(text, 1, SAMPLES_MAX),
    set: ({ node }, value) => node.change("maxMemorySamples", value),
  }),
  tunable({
    name: "lfu-log-factor",
    value: "n",
    standard: "10",
    summary: "How much harder each step of a key's counter of uses is than the one before.",
    get: ({ node }) => String(node.settings.lfuLogFactor),
    read: (text) => readInteger(text, 0, INTEGER_MAX),
    set: ({ node }, value) => node.change("lfuLogFactor", value),
  }),
  tunable({
    name: "lfu-decay-time",
    value: "minutes",
    standard: "1",
    summary: "Minutes without use after which a key's counter loses one; 0: it never does.",
    get: ({ node }) => String(node.settings.lfuDecayMinutes),
    read: (text) => readInteger(text, 0, INTEGER_MAX),
    set: ({ node }, value) => node.change("lfuDecayMinutes", value),
  }),
];

/** Parameters of memory. */
export const memoryParameters: readonly Parameter[] = [
  ...evictionParameters.map(shared),
  shared(workParameter),
];
