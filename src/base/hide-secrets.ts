// Hides the secrets that users write into URLs and flags, for output that repeats their input.

const PASSWORD = /((?:^|[\s"'=,]|\/\/)[^\s:"'=,/]*:)(?!\/\/)\S+@/g;
const QUERY = /(:\/\/[^\s?]*\?)[^\s"']+/g;
/** How commander reports a misspelled flag, which may be one for a password. */
const UNKNOWN_FLAG = /(unknown option '--[^\s=]+=).*'/g;

/** Hides the password and query of each address in a text, and the value of an unknown flag. */
export function hideSecrets(text: string): string {
  return text
    .replace(PASSWORD, "$1(secret)@")
    .replace(QUERY, "$1(secret)")
    .replace(UNKNOWN_FLAG, "$1(secret)'");
}
