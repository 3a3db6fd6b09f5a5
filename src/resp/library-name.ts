// How the Node.js library identifies its connections to a node.

/** The library's `lib-name`. */
export const LIBRARY_NAME = "kvorum";
/** The connection name that identifies the library if its user may not run `CLIENT SETINFO`. */
export const LIBRARY_CONNECTION_NAME = "lib-name=kvorum";
