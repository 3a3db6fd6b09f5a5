// Checks the parts of a request against their schemas, and describes what is wrong with them.
import * as z from "zod";
import { closestOf } from "../base/closest-name.ts";
import { Problem } from "./problem.ts";

const SHOWN_NAME_LENGTH_MAX = 64;

/** Returns a name from a request, shortened and in quotes, for an error message. */
export function quotedName(name: string): string {
  return JSON.stringify(name.slice(0, SHOWN_NAME_LENGTH_MAX));
}

/** Describes an unknown name, with the name that was probably meant or else all valid names. */
export function unknownNameText(kind: string, name: string, known: readonly string[]): string {
  const closest = closestOf(name.slice(0, SHOWN_NAME_LENGTH_MAX), known);
  let hint = `Did you mean "${closest}"?`;
  if (known.length === 0) hint = `This endpoint has no ${kind}s`;
  else if (closest === "") hint = `The ${kind}s are ${known.join(", ")}`;
  return `unknown ${kind} ${quotedName(name)}. ${hint}`;
}

/** Returns a schema whose objects reject unknown fields, at every level. */
export function strict<Schema extends z.ZodType>(schema: Schema): Schema {
  const changes: Record<string, unknown> = {};
  // Zod's schemas keep their parts in these places: alone, in an array, or in an object's shape.
  for (const [name, part] of Object.entries(schema.def)) {
    if (part instanceof z.ZodType) changes[name] = strict(part);
    else if (name === "options" || name === "items")
      changes[name] = (part as z.ZodType[]).map(strict);
  }
  if (schema instanceof z.ZodObject) {
    const fields = Object.entries<z.ZodType>(schema.shape);
    changes["shape"] = Object.fromEntries(fields.map(([name, field]) => [name, strict(field)]));
    changes["catchall"] = z.never();
  }
  if (Object.keys(changes).length === 0) return schema;
  let copy = strictCopies.get(schema);
  if (copy === undefined) {
    copy = schema.clone(z.core.util.mergeDefs(schema.def, changes));
    const description = schema.meta();
    if (description !== undefined) z.globalRegistry.add(copy, description);
    strictCopies.set(schema, copy);
  }
  return copy as Schema;
}

/** A named schema must have only one copy, because OpenAPI refers to it by its name. */
const strictCopies = new WeakMap<z.ZodType, z.ZodType>();
const compiledCopies = new WeakMap<z.ZodType, z.ZodType>();

/**
 * Checks a part of a request against its schema.
 *
 * @param where The name of that part in error messages.
 * @throws Problem
 */
export function validate<T>(schema: z.ZodType<T>, value: unknown, where: string): T {
  const compiled = compiledCopies.getOrInsertComputed(schema, () => z.compile(schema));
  const result = (compiled as typeof schema).safeParse(value);
  if (result.success) return result.data;
  const { issues } = schema.safeParse(value, { error: unknownFieldText }).error!;
  // A misspelled field also causes a missing one, but explains more.
  const first = issues.find(({ code }) => code === "unrecognized_keys") ?? issues[0]!;
  const place = [where, ...first.path.map(String)].join(".");
  throw new Problem("ERR", `${place}: ${first.message}`);
}

function unknownFieldText(issue: z.core.$ZodRawIssue): string | undefined {
  if (issue.code !== "unrecognized_keys" || !(issue.inst instanceof z.ZodObject)) return undefined;
  return unknownNameText("field", issue.keys[0]!, Object.keys(issue.inst.shape));
}
