// One suite for Jest, Mocha and `node --test`.
const { describe, it, after, afterAll } = globalThis.describe ? globalThis : require("node:test");
const assert = require("node:assert");
const { BUG, VALUE } = process.env;
const equal = globalThis.expect ? (a, b) => expect(a).toEqual(b) : assert.deepStrictEqual;

function pay() { throw new TypeError(`no currency ${VALUE}`); }

if (BUG === "import") pay();

describe("shop", () => {
  (after ?? afterAll)(() => {
    if (BUG === "teardown") throw new Error(`${VALUE} rows are lost`);
  });
  describe("orders", () => {
    it("are paid", () => {
      const orders = Array(VALUE % 3).fill(VALUE);
      if (BUG === "first" || BUG === "teardown") equal(orders, []);
      if (BUG === "second") assert.deepStrictEqual(orders.length, 0);
      if (BUG === "throws") pay();
      if (BUG === "cause") {
        try { pay(); } catch (cause) { throw new Error("the worker failed", { cause }); }
      }
    });
  });
  for (const status of [200, 404]) {
    it(`returns ${status}`, () => {
      if (BUG === "subtests") equal(Number(VALUE), status);
    });
  }
});
