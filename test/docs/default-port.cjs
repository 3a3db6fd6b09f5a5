// Is preloaded into the Node.js programs of an example. A client that is given no port then reaches
// the test's server, and not a Redis that happens to run on this machine.
const { Socket } = require("node:net");

Socket.prototype.connect = new Proxy(Reflect.get(Socket.prototype, "connect"), {
  apply(connect, socket, args) {
    // `net.connect` passes its arguments as one array.
    const given = Array.isArray(args[0]) ? args[0] : args;
    const port = Number(process.env.EXAMPLE_PORT);
    if (given[0] === 6379) given[0] = port;
    else if (Number(given[0].port) === 6379) given[0] = { ...given[0], port };
    return Reflect.apply(connect, socket, args);
  },
});
