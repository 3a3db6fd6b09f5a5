// Marks the idempotency tokens that a client can do without, such as those of `retryWrites`. A node
// rejects them first, which leaves memory for the writes that require a token.
export const OPTIONAL_TOKEN_PREFIX = "kv.optional:";
