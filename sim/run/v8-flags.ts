// Options of Node for processes that play simulations side by side, one on each core.

/**
 * Simulated nodes drop buffers by the gigabyte. V8 frees them in other threads, and searches its
 * whole heap again and again while these wait for a core: here it frees them at once, and has room.
 */
export const V8_FLAGS: readonly string[] = [
  "--single-threaded-gc",
  "--min-semi-space-size=32",
  "--max-semi-space-size=32",
  "--initial-old-space-size=1024",
  "--no-flush-bytecode",
];
