// Uses the library without the optional and private interfaces that all tested runtimes have.
const [latin1Slice, toString] = ["latin1Slice", "toString"].map((name) =>
  Object.getOwnPropertyDescriptor(Buffer.prototype, name),
);
delete Buffer.prototype.latin1Slice;
// The public method may itself need the private one.
Buffer.prototype.toString = function (...args) {
  return toString.value.apply(Object.defineProperties(this.subarray(), { latin1Slice }), args);
};
delete process.constrainedMemory;

const { open } = await import("kvorum");
const db = await open(":memory:");
await db.set("greeting", "hello");
console.log(db.getSync("greeting"));
await db.close();
