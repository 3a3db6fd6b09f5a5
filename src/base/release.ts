// The version of this package. It is a literal because programs bundle the library without its
// package.json. `tools/version.mjs` writes it; do not edit it by hand.

/** The version of this package, such as `1.2.3`, or `1.3.0-dev` between releases. */
export const release = "0.7.0-dev";
