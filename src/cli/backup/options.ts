// Flags that several of the commands on backups have.
import { InvalidArgumentError, Option } from "commander";
import { DATABASE_COUNT } from "../../keyspace/keyspace.ts";

/** `--expiries`. */
export function expiriesOption(): Option {
  const text = "moved: keys get the time that they had left then";
  return new Option("--expiries <how>", text).choices(["kept", "moved"]).default("kept");
}

/** `--work`. */
export function workOption(): Option {
  return new Option("--work <dir>", "where temporary data go (default: the system's folder)");
}

/** `--db`. */
export function databaseOption(text: string): Option {
  return new Option("--db <number>", text).argParser((given) => {
    if (/^\d+$/.test(given) && Number(given) < DATABASE_COUNT) return Number(given);
    throw new InvalidArgumentError(`A database is a number from 0 to ${DATABASE_COUNT - 1}.`);
  });
}
