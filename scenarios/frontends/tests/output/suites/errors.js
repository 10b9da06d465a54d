// Ends with the error that BUG names.
const fs = require("node:fs");
const ms = require("ms");
const { BUG, VALUE } = process.env;

function pay() { throw new TypeError(`no currency ${VALUE}`); }
function ship() { throw new Error(`order ${VALUE} is lost`); }
function loadCache() { fs.readFileSync("absent"); }
function readTimeout() { ms(null); }
function caught(step) {
  try { step(); } catch (error) { return error; }
}
function wrapped(step) { throw new Error("the worker failed", { cause: caught(step) }); }

({
  plain: () => pay(),
  stdlib: () => loadCache(),
  module: () => readTimeout(),
  "wrapped-pay": () => wrapped(pay),
  "wrapped-ship": () => wrapped(ship),
  group() { throw new AggregateError([caught(pay), caught(() => wrapped(ship)), caught(pay)], "all steps"); },
  retry() {
    console.error("trying again");
    console.error(caught(pay));
    console.error(`entry ${VALUE} is stale`);
    process.exit(1);
  },
})[BUG]();
