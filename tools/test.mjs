// The entry point of `npm test` and the other test tiers. It is plain JavaScript, so that a
// version of Node.js that cannot load TypeScript gets a clear error.
import { ensureInstalled, isNodeNewEnough } from "./setup.mjs";

if (!isNodeNewEnough() || !(await ensureInstalled())) {
  console.log("FAILED installation\n0 passed, 1 failed");
  process.exit(1);
}
try {
  // Reject invalid settings once here, instead of in every test file.
  await import("../test/support/scale.ts");
} catch (error) {
  console.error(error.message);
  process.exit(2);
}
const { main } = await import("./test/main.ts");
const status = await main(process.argv.slice(2));
// Exiting at once would cut off a long summary that is written to a pipe.
process.stdout.write("", () => process.exit(status));
