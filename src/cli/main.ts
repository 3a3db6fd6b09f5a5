// The entry point of `kvorum`: runs the subcommand, prints any error and sets the exit code.
import { fileURLToPath } from "node:url";
import { DbError } from "../base/errors.ts";
import { hideSecrets } from "../base/hide-secrets.ts";
import { detailOf } from "../resp/values.ts";
import { programArguments } from "./arguments.ts";
import { createProgram } from "./program.ts";

/** By shell convention, 128 + SIGPIPE. */
const EXIT_CLOSED_PIPE = 141;

const name = process.argv[2] ?? "";
const program = await createProgram(name);
// The path depends on the installation, so it is not in the tree that generates the CLI reference.
const docs = fileURLToPath(new URL("../../docs", import.meta.url));
program.addHelpText("afterAll", `\nThe documentation (docs/ in messages) is in:\n  ${docs}`);

// On a closed pipe, as in `kvorum status | head`, exit silently, but not with 0, because work
// may remain. A server keeps running.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (["server", "redis-server", "dev"].includes(name)) return;
  if (error.code !== "EPIPE") throw error;
  process.exit(EXIT_CLOSED_PIPE);
});
// There is nowhere left to report a failure of standard error.
process.stderr.on("error", () => {});

try {
  await program.parseAsync(programArguments(), { from: "user" });
} catch (error) {
  process.stderr.write(`kvorum: ${describe(error)}\n`);
  // Exit explicitly, because a server that failed to start may still have timers and open files.
  process.exit(1);
}

/** Formats an error as one line. Only unexpected errors, which have no code, get a stack trace. */
function describe(error: unknown): string {
  if (error instanceof DbError) {
    const cause = error.cause instanceof Error ? `: ${error.cause.message}` : "";
    return hideSecrets(`${detailOf(error)}${cause} [${error.code}]`);
  }
  if (error instanceof Error) {
    const code = (error as NodeJS.ErrnoException).code;
    if (code === "EADDRINUSE") {
      // The port in use may also be the peer or HTTP port, which are offsets from the client port.
      const advice = "use --port 7000 to move all ports of this node (npm start -- --port 7000)";
      return `${error.message}. If another Kvorum node runs on this host, ${advice}`;
    }
    return code === undefined ? (error.stack ?? error.message) : error.message;
  }
  return String(error);
}
