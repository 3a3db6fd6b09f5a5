// SCAN omits the keys that a user has no pattern for, and cannot say whether there are any, because
// that would reveal their names. A tool that needs all keys first sends a command for a probe key.

/**
 * Follows a prefix to form a key that does not exist. A pattern that allows it is taken to allow
 * all keys with the prefix.
 */
export const PROBE_SUFFIX = "\0kvorum-probe\0";
