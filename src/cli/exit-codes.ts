// The exit code of a command that has left something out, and the flag that accepts omissions.
import { Option } from "commander";

/** The exit code of a command that has produced its result, but with known gaps. */
export const EXIT_INCOMPLETE = 2;

/** `--accept-omissions`, for commands that copy data between Kvorum and Redis. */
export function acceptOmissionsOption(): Option {
  const text = "exit with 0 even if the report lists data that cannot be copied";
  return new Option("--accept-omissions", text).default(false);
}

/** Returns the exit code of a command that has omitted data, and explains it if it is not 0. */
export function omissionExitCode(flags: { readonly acceptOmissions: boolean }): number {
  if (flags.acceptOmissions) return 0;
  process.stderr.write("kvorum: some data was omitted. To accept that, add --accept-omissions\n");
  return EXIT_INCOMPLETE;
}
