// The stand-in for the result of a buffered write. JavaScript would compute with `undefined`
// silently, as in `if ((await tx.incr("stock", -5)) < 0)`.
import { DbError } from "../../base/errors.ts";

function fail(): never {
  const text = "a write in a transaction has no result. Read the key before or after the write";
  throw new DbError("BAD_CALL", text);
}

/** An object that fails when it is compared, converted or stored. Its declared type is `void`. */
export const NO_RESULT = Object.freeze({
  [Symbol.toPrimitive]: fail,
  toJSON: fail,
}) as unknown as void;
