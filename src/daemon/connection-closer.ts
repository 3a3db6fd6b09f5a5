// A process that closes the client connections of a server whose event loop hangs in a disk call.
// It inherits the server's TCP sockets, and runs until its standard input ends. A thread could not
// do this, because it would close descriptors that the server still uses after it has recovered.
import { createServer, Socket } from "node:net";

const FIRST_FD = 3;
const [count, ...clientPorts] = process.argv.slice(2).map(Number);

for (let fd = FIRST_FD; fd < FIRST_FD + count!; fd++) {
  const socket = new Socket({ fd, readable: false });
  // The only possible error is that the connection has already ended.
  socket.on("error", () => socket.destroy());
  if (!clientPorts.includes(socket.localPort!)) socket.destroy();
  else if (socket.remotePort !== undefined) socket.end();
  else {
    createServer((accepted) => accepted.destroy())
      .on("error", () => socket.destroy())
      .listen({ fd });
  }
}
process.stdin.resume().on("end", () => process.exit());
