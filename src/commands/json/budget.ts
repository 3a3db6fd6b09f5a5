// Work accounting and errors for JSON commands. Work is counted in elements (of a collection), the
// unit of `command-work-max`. A command changes an in-memory copy of a document and stores it last,
// so it can be rejected at any earlier point.
import { limits } from "../../base/limits/limits.ts";
import type { CommandContext } from "../command.ts";
import { TOO_MUCH_WORK, documentTooLarge, tooMuchJson } from "../reworded-errors.ts";
import { entrySupports, LATEST_SEMANTICS } from "../../base/features.ts";
import { expectWork } from "../work.ts";

/** Aborts a JSON command before it has changed anything. The message is the error reply. */
export class JsonCommandError extends Error {}

/** The number of bytes that can be scanned in the time of one element. */
const SCANNED_BYTES_PER_ELEMENT = 64;
/** A command is charged at least one element per this many bytes that it returns or stores. */
const OUTPUT_BYTES_PER_ELEMENT = 32;
/** V8 hashes a longer string by its length only, so all map keys of that length collide. */
const HASHED_LENGTH_MAX = 16_383;

/**
 * Counts the work of one command. The count depends only on the arguments and the data, so it is
 * the same on all replicas.
 */
export class JsonBudget {
  /**
   * True if the command belongs to a Raft log entry from before `redis8`, so it must
   * behave and cost exactly as in release 0.3.0. JSON commands exist only from `json` on,
   * so an even lower version means a read outside the log, which uses the latest behavior.
   * COMPAT(data 0.3.0)
   */
  readonly isLegacy: boolean;
  // COMPAT(data 0.4.0)
  /** True in a log entry of release 0.4.0, which rejects some input that all others accept. */
  readonly isStrict: boolean;
  // COMPAT(data 0.6.0)
  /** True in a log entry of release 0.6.0 or earlier, which divides every long array. */
  readonly dividesVectors: boolean;
  readonly #context: CommandContext | null;
  #spent = 0;
  #outputBytes = 0;
  #longNames = 0;

  /** @param context The context to charge, or null for unlimited work. */
  constructor(context: CommandContext | null) {
    const semantics = context?.semantics ?? LATEST_SEMANTICS;
    this.isLegacy = entrySupports(semantics, "json") && !entrySupports(semantics, "redis8");
    this.isStrict =
      entrySupports(semantics, "redis8") && !entrySupports(semantics, "uniformChecks");
    this.dividesVectors =
      entrySupports(semantics, "json") && !entrySupports(semantics, "wholeVectors");
    this.#context = context;
  }

  /**
   * Charges `elements` of work.
   *
   * @throws JsonCommandError beyond `command-work-max`. So do the other methods that charge work.
   */
  spend(elements: number): void {
    const context = this.#context;
    this.#spent += elements;
    if (context === null) return;
    const wasShort = context.work < limits.longWorkElements;
    context.work += elements;
    if (context.work > context.workMax) throw new JsonCommandError(TOO_MUCH_WORK);
    if (wasShort) expectWork(context, context.work);
  }

  /**
   * Like `spend`, but charges nothing if `isLegacy`, because this work was free in release 0.3.0.
   */
  surcharge(elements: number): void {
    if (elements > 0 && !this.isLegacy) this.spend(elements);
  }

  /** Charges for the hash collisions of a long member name that is added to a map or set. */
  chargeHash(length: number): void {
    if (length > HASHED_LENGTH_MAX) this.surcharge(this.#longNames++ * (length >>> 11));
  }

  /** Charges for scanning `bytes` bytes. */
  scan(bytes: number): void {
    this.spend(1 + Math.floor(bytes / SCANNED_BYTES_PER_ELEMENT));
  }

  /**
   * Accounts for bytes that are about to be returned or stored. Paths and indentation can make the
   * output many times larger than the input.
   */
  chargeOutput(bytes: number): void {
    this.#outputBytes += bytes;
    if (this.#outputBytes > limits.jsonOutputBytesMax) throw new JsonCommandError(tooMuchJson());
    this.surcharge(Math.floor(this.#outputBytes / OUTPUT_BYTES_PER_ELEMENT) - this.#spent);
  }
}

/** Returns the error for a document that would exceed the size limits. */
export function tooLarge(): JsonCommandError {
  return new JsonCommandError(documentTooLarge());
}

/** Throws if a nesting depth exceeds `jsonDepthMax`. */
export function requireDepth(depth: number): void {
  if (depth <= limits.jsonDepthMax) return;
  throw new JsonCommandError(
    `ERR recursion limit exceeded: JSON may be nested ${limits.jsonDepthMax} deep at most`,
  );
}
