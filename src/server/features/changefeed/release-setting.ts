// The setting for a cluster to which a reader applies the change feed of another. Its own timer
// would release a delayed entry before a lagging reader has added the entries with smaller IDs.
import { type Parameter, shared, tunable } from "../../config/parameter.ts";
import { readWord } from "../../config/values.ts";

const MODES = ["timer", "feed"] as const;

export const releaseParameter: Parameter = shared(
  tunable({
    name: "stream-delay-release",
    value: "mode",
    defaultValue: "timer",
    summary:
      "Whether delayed stream entries become visible when they are due (timer), or only when a " +
      "reader applies their release from the change feed of another cluster (feed).",
    get: ({ options }) => options.delayRelease,
    read: (text) => readWord(text, MODES),
    choices: MODES,
    set: ({ options }, value) => {
      options.delayRelease = value;
    },
  }),
);
