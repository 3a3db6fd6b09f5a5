// Hides the secrets that users write into URLs and flags, for output that repeats their input.

const PASSWORD = /((?:^|[\s"'=,]|\/\/)[^\s:"'=,/]*:)(?!\/\/)\S+@/g;
/** User information that is only a password or a token, or that contains a space. */
const USER_INFO = /(:\/\/(?!\s)(?:[^:/?@\n]*:|(?![^/?@\n]*:)))(?:[^/?\n]+|[^\s?]+)@(?=\S)/g;
const TOKEN = /(^|[\s"'=,])[^\s:"'=,/]+@(?=[\w.-]+:\d)/g;
const QUERY = /(:\/\/[^\s?]*\?)[^\s"']+/g;
/** How commander reports a misspelled flag, which may be one for a password. */
const UNKNOWN_FLAG = /(unknown option '--[^\s=]+=).*'/g;

/** Hides the credential and query of each address in a text, and the value of an unknown flag. */
export function hideSecrets(text: string): string {
  return text
    .replace(USER_INFO, hideCredential)
    .replace(PASSWORD, hideCredential)
    .replace(TOKEN, hideCredential)
    .replace(QUERY, "$1(secret)")
    .replace(UNKNOWN_FLAG, "$1(secret)'");
}

/** Keeps the placeholder `PASSWORD`, with which messages show the form of a URL. */
function hideCredential(match: string, before: string): string {
  return match === `${before}PASSWORD@` ? match : `${before}(secret)@`;
}
