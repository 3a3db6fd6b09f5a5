// Reads the `KVORUM_S3_` variables, which cover what AWS defines no environment variable for.
import { DbError } from "../base/errors.ts";
import type { Environment } from "./address.ts";

/** Returns the value of a variable, or null if it is not set. @throws DbError `BAD_CONFIG`. */
export function choiceOf<const T extends string>(
  environment: Environment,
  variable: string,
  choices: readonly T[],
): T | null {
  const text = environment[variable]?.trim().toLowerCase();
  if (!text) return null;
  const choice = choices.find((each) => each.toLowerCase() === text);
  if (choice !== undefined) return choice;
  throw new DbError("BAD_CONFIG", `${variable} must be one of: ${choices.join(", ")}`);
}

/** Returns the headers that ask the server to encrypt an object. @throws DbError `BAD_CONFIG`. */
export function encryptionHeadersOf(environment: Environment): Record<string, string> {
  const method = choiceOf(environment, "KVORUM_S3_SSE", ["AES256", "aws:kms", "aws:kms:dsse"]);
  const key = environment["KVORUM_S3_SSE_KMS_KEY_ID"]?.trim();
  if (!key) return method === null ? {} : { "x-amz-server-side-encryption": method };
  if (method === "AES256") {
    throw new DbError("BAD_CONFIG", "KVORUM_S3_SSE_KMS_KEY_ID cannot be used with AES256");
  }
  if (/[^!-~]/.test(key)) {
    throw new DbError("BAD_CONFIG", "KVORUM_S3_SSE_KMS_KEY_ID must be visible ASCII characters");
  }
  return {
    "x-amz-server-side-encryption": method ?? "aws:kms",
    "x-amz-server-side-encryption-aws-kms-key-id": key,
  };
}
