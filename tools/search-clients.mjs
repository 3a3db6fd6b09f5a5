// Installs the libraries that test/clients/search-libraries.test.ts runs.
import { installBeside } from "./side-install.mjs";

const VERSIONS = {
  "@langchain/core": "1.5.7",
  "@langchain/langgraph": "1.8.3",
  "@langchain/langgraph-checkpoint": "1.2.3",
  "@langchain/langgraph-checkpoint-redis": "1.0.11",
  "@langchain/redis": "1.1.2",
  // mem0 imports this package, but loads its native add-on only for a history, which is off.
  "better-sqlite3": "13.3.0",
  mem0ai: "3.3.1",
  // Redis OM needs this major version.
  redis: "4.7.1",
  "redis-om": "0.4.7",
};
/** mem0 names the drivers of many other databases as peers, which the tests do not need. */
const FLAGS = ["--ignore-scripts", "--legacy-peer-deps"];

process.exit(installBeside("search-clients", VERSIONS, FLAGS) === null ? 1 : 0);
