// Runs the Python example of the guide to other languages. The release tier runs the others.
import { pythonWithRedis } from "../support/redis-server.ts";
import { describeExamples, pythonClient } from "./languages.ts";

describeExamples([pythonClient("redis-py", pythonWithRedis)], "quick");
