// Applies CONFIG parameters at startup. Their values were validated when they were parsed.
import { DbError } from "../../base/errors.ts";
import { findParameter, setParameters } from "../../server/config/parameters.ts";
import type { RespServer } from "../../server/core/resp-server.ts";
import type { ServerConfig } from "./server-config.ts";

/** @throws DbError `BAD_CONFIG` if the server rejects a value. */
export function setAtStart(server: RespServer, given: ServerConfig["parameters"]): void {
  const assignments = [...given].map(([name, text]) => ({
    parameter: findParameter(server, name)!,
    text,
  }));
  const failure = setParameters(server, assignments);
  if (failure !== null) throw new DbError("BAD_CONFIG", `${failure.name}: ${failure.why}`);
}
