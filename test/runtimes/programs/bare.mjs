// Uses the library without the optional and private interfaces that all tested runtimes have.
delete Buffer.prototype.latin1Slice;
delete process.constrainedMemory;

const { open } = await import("kvorum");
const db = await open(":memory:");
await db.set("greeting", "hello");
console.log(db.getSync("greeting"));
await db.close();
