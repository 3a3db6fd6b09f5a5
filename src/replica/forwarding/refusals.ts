// Leaders of releases before level 8 send what they refuse before the log as if it were a reply.

/** How such errors begin. */
const REFUSALS = ["-BUSY ", "-EXECABORT ", "-MISCONF ", "-OOM ", "-TRYAGAIN "].map((start) =>
  Buffer.from(start),
);

/** Whether a leader has refused a write; an earlier one may have run it all the same. */
export function isRefusal(reply: Uint8Array): boolean {
  return REFUSALS.some((start) => start.equals(reply.subarray(0, start.length)));
}
