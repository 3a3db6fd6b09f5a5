@rem On Windows, this replaces the "exec" with which "npm start" lets signals reach the server.
@node %*
