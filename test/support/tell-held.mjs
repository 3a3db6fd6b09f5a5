// Loaded into a server with `--expose-gc`: at each SIGUSR2 it says how many bytes are in use.
let count = 0;
process.on("SIGUSR2", () => {
  // The memory of buffers goes with the collection after the one that found them dead.
  globalThis.gc();
  globalThis.gc();
  const { heapUsed, external } = process.memoryUsage();
  process.stdout.write(`held ${++count}: ${heapUsed + external} bytes\n`);
});
