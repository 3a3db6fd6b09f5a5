// How often members poll a disconnected member, and how long a new node listens for such a poll.

export const POLL_MS = 2_000;
/** Each member that can reach an address polls it within this time. */
export const DISCOVERY_MS: number = POLL_MS + 500;
