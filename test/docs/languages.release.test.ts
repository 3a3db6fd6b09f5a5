// Runs each example of the guide to other languages whose client Debian or conda-forge has.
import { pythonWithRedis } from "../support/redis-server.ts";
import { type Client, describeExamples, pythonClient } from "./languages.ts";

const CLIENTS: readonly Client[] = [
  pythonClient("the newest redis-py", pythonWithRedis),
  pythonClient("Debian's redis-py", "/usr/bin/python3"),
  {
    name: "Redigo",
    language: "go",
    command: ["go", "run"],
    probe: ["list", "github.com/gomodule/redigo/redis"],
  },
  { name: "redis-rb", language: "ruby", command: ["ruby"], probe: ["-e", 'require "redis"'] },
  { name: "phpredis", language: "php", command: ["php"], probe: ["--ri", "redis"] },
];

describeExamples(CLIENTS, "all");
