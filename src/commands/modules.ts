// Describes the Redis modules whose commands Kvorum has built in. Tools check for them in MODULE
// LIST, INFO or HELLO before they use those commands.

/** The entries of MODULE LIST, by command group. Like Redis's built-in modules, none has a file. */
export const MODULE_OF_GROUP = {
  /** Version 8.0.0. With a later version, clients might send options such as FPHA from 8.8. */
  json: { name: "ReJSON", ver: 80_000, path: "", args: [] },
  /** Version 2.10.20. With a later version, clients might send FT.HYBRID or SVS-VAMANA. */
  search: { name: "search", ver: 21_020, path: "", args: [] },
} as const;

/** The reply of MODULE LIST. */
export const MODULES: readonly (typeof MODULE_OF_GROUP)["json" | "search"][] =
  Object.values(MODULE_OF_GROUP);
