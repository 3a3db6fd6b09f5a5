// The entry point of `npm run nemesis`, which runs workloads and faults against real processes.
import { HELP, parseOptions } from "./options.ts";
import { print } from "./report.ts";
import { runProfile } from "./run.ts";

async function main(): Promise<number> {
  const runs = parseOptions(process.argv.slice(2));
  if (runs === null) {
    print(HELP);
    return 0;
  }
  const failed: string[] = [];
  for (const { profile, settings, flags } of runs) {
    print(`npm run nemesis -- ${flags}`);
    const isAvailable = profile.isAvailable?.() !== false;
    if (!isAvailable || (await runProfile(profile, settings)).length > 0) failed.push(flags);
  }
  for (const flags of failed) print(`FAILED: npm run nemesis -- ${flags}`);
  return failed.length === 0 ? 0 : 1;
}

// A separate reaper process kills the nodes that remain. Calling `exit` lets the exit handlers run.
process.once("SIGINT", () => process.exit(130));
process.once("SIGTERM", () => process.exit(143));
main().then(
  (status) => process.stdout.write("", () => process.exit(status)),
  (error: unknown) => {
    process.stderr.write(`nemesis: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exit(2);
  },
);
