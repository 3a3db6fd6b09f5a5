// Job notes: details of a job that its stream entry cannot hold, because entries are immutable.
// They are fields of the queue's progress hash, and they expire in case no worker deletes them.
import { limits } from "../../base/limits/limits.ts";
import type { QueueKeys } from "./queue-keys.ts";

/** The names of the hash fields for a job ID. The field with the plain ID holds the progress. */
export const NoteField = {
  /** A {@link LastError} as JSON. */
  error: (id: string): string => `error:${id}`,
  /** The number of an attempt during which the worker ran no other job. */
  alone: (id: string): string => `alone:${id}`,
  /** The ID under which `retryFailed` added the job again. */
  retried: (id: string): string => `retried:${id}`,
} as const;

/** Why the latest attempt failed, and the Unix time of the next one if that is known. */
export interface LastError {
  readonly reason: string | null;
  readonly retryAtMs: number | null;
}

/** A hash field and its value. */
export type JobNote = readonly [field: string, value: string];

/** Returns the note that stores the last error of a job. */
export function errorNote(id: string, error: LastError): JobNote {
  return [NoteField.error(id), JSON.stringify(error)];
}

/** Parses the value of an {@link errorNote}, which may be missing. */
export function lastErrorIn(text: string | undefined): LastError {
  const { reason, retryAtMs } = Object(tryParseJson(text)) as Record<string, unknown>;
  return {
    reason: typeof reason === "string" ? reason : null,
    retryAtMs: typeof retryAtMs === "number" ? retryAtMs : null,
  };
}

/** Returns the command that stores notes with a TTL. */
export function storeNotes(keys: QueueKeys, notes: readonly JobNote[]): (string | number)[] {
  const fields = ["FIELDS", notes.length, ...notes.flat()];
  return ["HSETEX", keys.progress, "PX", limits.queueJobInfoMs, ...fields];
}

/** Returns the hash fields that belong to one stream entry and are deleted with it. */
export function fieldsOfEntry(id: string): string[] {
  return [id, NoteField.error(id), NoteField.alone(id)];
}

/** Returns undefined if the text is not JSON. */
export function tryParseJson(text: string | null | undefined): unknown {
  if (text === null || text === undefined) return undefined;
  try {
    return JSON.parse(text);
  } catch (error) {
    if (error instanceof Error && error.name === "SyntaxError") return undefined;
    throw error;
  }
}
