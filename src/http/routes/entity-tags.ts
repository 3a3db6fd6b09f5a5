// Entity tags and conditional requests (RFC 9110) for keys. A tag is the key's version, followed by
// a suffix for the JSON representation.
import type { HttpCall } from "../route.ts";
import { Problem } from "../problem.ts";

/** Distinguishes the JSON representation of a key from its raw bytes. */
const JSON_SUFFIX = "-json";
const TAG = /^(?:\*|(?:W\/)?"[^"*]*")$/;

/** Returns the entity tag of a key version in one representation. */
export function tagOf(version: string, isJson: boolean): string {
  return `"${version}${isJson ? JSON_SUFFIX : ""}"`;
}

/** Returns the version in an unquoted entity tag. */
export function versionIn(text: string): string {
  return text.endsWith(JSON_SUFFIX) ? text.slice(0, -JSON_SUFFIX.length) : text;
}

/**
 * Whether the preconditions of a write match the key's version, which is null if the key does not
 * exist. The tags of both representations match. So does a tag that a proxy has made weak by
 * compressing the response, because versions are exact.
 */
export function allowsWrite({ request }: HttpCall, version: string | null): boolean {
  const { "if-match": wanted, "if-none-match": unwanted } = request.headers;
  // A malformed tag would match no version, and so would make the write unconditional.
  if (unwanted !== undefined && !splitTags(unwanted).every((tag) => TAG.test(tag)))
    throw new Problem("ERR", "If-None-Match must be * or entity tags in double quotes");
  const names = version === null ? [] : ["*", tagOf(version, false), tagOf(version, true)];
  const isNamed = (tags: string): boolean =>
    splitTags(tags).some((tag) => names.includes(withoutWeakPrefix(tag)));
  return (
    (wanted === undefined || isNamed(wanted)) && (unwanted === undefined || !isNamed(unwanted))
  );
}

/**
 * Whether the client of a read already has this response, according to `If-None-Match`.
 *
 * @param tag The entity tag of the response.
 * @throws Problem `CHANGED` if `If-Match` does not match the tag.
 */
export function isNotModified({ request }: HttpCall, tag: string): boolean {
  const { "if-match": wanted, "if-none-match": known } = request.headers;
  if (wanted !== undefined && !splitTags(wanted).some((each) => each === "*" || each === tag)) {
    throw preconditionFailed();
  }
  return (
    known !== undefined &&
    splitTags(known).some((each) => each === "*" || withoutWeakPrefix(each) === tag)
  );
}

/** Returns the problem for a failed precondition (status 412). */
export function preconditionFailed(): Problem {
  return new Problem("CHANGED", "the key's current version does not satisfy the precondition");
}

function splitTags(tags: string): readonly string[] {
  return tags.split(",").map((tag) => tag.trim());
}

function withoutWeakPrefix(tag: string): string {
  return tag.startsWith("W/") ? tag.slice(2) : tag;
}
