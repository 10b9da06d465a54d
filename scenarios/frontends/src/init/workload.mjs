// The workload and the audit of story.toml. Fill in submit() and audit().
import assert from "node:assert";
import http from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const API = "http://app:8000";
const SENDERS = 3; // Each sends one piece of work a second.
const RESUME_WITHIN = 30; // The seconds in which new work must be done after the recovery.
const FINISH_WITHIN = 100; // The same for work from the time of the faults, which may need a redelivery.

// Sends one piece of work. After a fault it is called again with the same id.
/** @type {(id: string) => Promise<unknown>} */
async function submit(id) {
  notFilledIn("submit"); // Delete this line, and adapt the request.
  const reply = await request("PUT", `${API}/orders/${id}`, { amount: 5 });
  notMixedUp(id, reply);
  return id; // If the server assigns the id, return the one from its response.
}

// Checks that each id in `acknowledged` took effect exactly once.
async function audit() {
  notFilledIn("audit"); // Delete this line, and adapt the request.
  exactlyOnce(await request("GET", `${API}/orders`));
}

// You do not need to read or change the rest of this file.

const GIVE_UP = 240; // Work is lost after this many seconds, which must be less than the story's `deadline`.
const STOPPED = 69; // With these two exit codes, Stormglass tells failures apart by the state of the application.
const LATE = 75;
const PROBE = "order-99"; // This work is sent after the faults, to see whether the service still runs.
const acknowledged = [];

const now = () => performance.now() / 1000;
const list = (ids) => `[${ids.slice(0, 10).join(", ")}]`;

class Unavailable extends Error {}

class Missing extends Error {
  constructor(ids) {
    super(list(ids));
    this.ids = ids;
  }
}

// Compares an array of ids with the acknowledged ones.
/** @type {(done: unknown[]) => void} */
function exactlyOnce(done) {
  const unmatched = new Set();
  const repeated = new Set();
  for (const id of done.map(String)) (unmatched.has(id) ? repeated : unmatched).add(id);
  if (repeated.size) fail(`done more than once: ${list([...repeated])}`);
  const missing = acknowledged.filter((id) => !unmatched.delete(id));
  if (missing.length) throw new Missing(missing);
}

// Fails if a reply names other work, but not its own.
/** @type {(id: string, reply: unknown) => void} */
function notMixedUp(id, reply) {
  const named = JSON.stringify(reply ?? null).match(/order-\d+/g);
  if (named && !named.includes(id)) fail(`got the reply to another request: ${list([id, named[0]])}`);
}

// Returns the response as JSON or text. A 5xx status is retried, and a 4xx status fails.
/** @type {(method: string, url: string, body?: unknown, headers?: object) => Promise<any>} */
async function request(method, url, body, headers = {}) {
  headers = { "Content-Type": "application/json", ...headers };
  let response, content;
  try {
    response = await new Promise((resolve, reject) => {
      const options = { method, headers, agent: false, signal: AbortSignal.timeout(2000) };
      http.request(url, options, resolve).on("error", reject).end(JSON.stringify(body));
    });
    content = await text(response);
  } catch (error) {
    throw new Unavailable(error.message);
  }
  const status = response.statusCode;
  if (status >= 300) {
    const isTemporary = status >= 500 || status === 408 || status === 429;
    throw new (isTemporary ? Unavailable : Error)(`${method} ${url}: ${status} ${content}`);
  }
  try {
    return JSON.parse(content);
  } catch {
    return content;
  }
}

/** @type {(message: string, code?: number) => never} */
function fail(message, code = 1) {
  console.error(`AssertionError: ${message}`);
  process.exit(code);
}

/** @type {(name: string) => void} */
function notFilledIn(name) {
  console.log(`1..0 # SKIP fill in ${name}() in workload.mjs`); // This makes the run undecided.
  process.exit();
}

// Repeats an action with growing pauses. Returns its last error if the time is up.
/** @type {(action: () => Promise<void>, until: number, errors?: Function[]) => Promise<Error | null>} */
async function retry(action, until, errors = [Unavailable]) {
  const began = now();
  for (let last = ""; ; ) {
    try {
      await action();
      return null;
    } catch (error) {
      if (!errors.some((type) => error instanceof type)) throw error;
      if (now() >= until) return error;
      if (error instanceof Unavailable && error.message !== last) console.log(`retrying: ${error.message}`);
      last = error.message;
    }
    await sleep(1000 * Math.max(0.3, Math.min((now() - began) / 8, until - now())));
  }
}

/** @type {(id: string) => Promise<void>} */
async function send(id) {
  const assigned = String((await submit(id)) ?? id);
  acknowledged.push(assigned);
  console.log(`acknowledged ${id}${assigned === id ? "" : ` as ${assigned}`}`);
}

let nextNumber = 100;

async function keepSending() {
  for (;;) {
    const id = `order-${nextNumber++}`;
    console.log(`sending ${id}`);
    await retry(() => send(id), Infinity);
    await sleep(1000);
  }
}

/** @type {(log: string) => Promise<void>} */
async function runAudit(log) {
  const pending = new Set(log.match(/(?<=^sending )\S+$/gm));
  for (const [, id, assigned] of log.matchAll(/^acknowledged (\S+)(?: as (.*))?$/gm)) {
    acknowledged.push(assigned ?? id);
    pending.delete(id);
  }
  const began = now();
  const end = began + GIVE_UP;
  const late = [];

  // Repeats a check until it passes, and notes if that is late. Returns its error if it never does.
  async function waitFor(check, limit, what, setting) {
    const errors = [assert.AssertionError, Missing, Unavailable];
    const overdue = await retry(check, Math.min(end, began + limit), errors);
    const error = overdue && (await retry(check, end, errors));
    if (error instanceof Unavailable) fail("stopped: requests still fail long after the faults", STOPPED);
    if (overdue) {
      const took = `${Math.round(now() - began)} s, not ${limit} s`;
      late.push(`late: ${what} took ${took}; to allow that, raise ${setting} or \`recovery\`: ${list(overdue.ids ?? [])}`);
    }
    return error;
  }

  const earlier = acknowledged.length;

  async function doesNewWork() {
    if (acknowledged.length === earlier) await send(PROBE);
    try {
      await audit();
    } catch (error) {
      const isOfOtherWork = error instanceof Missing && !error.ids.includes(acknowledged[earlier]);
      if (!isOfOtherWork && !(error instanceof assert.AssertionError)) throw error;
    }
  }

  const undone = await waitFor(doesNewWork, RESUME_WITHIN, "new work", "RESUME_WITHIN");
  if (undone) fail(`stopped: new work is accepted but not done: ${undone.message}`, STOPPED);
  for (const id of pending) {
    if (await retry(() => send(id), end)) fail(`stopped: an interrupted request never succeeds: [${id}]`, STOPPED);
  }
  const error = await waitFor(audit, FINISH_WITHIN, "earlier work", "FINISH_WITHIN");
  if (error instanceof Missing) fail(`acknowledged but lost, still missing after ${GIVE_UP} s: ${error.message}`);
  if (error) throw error;
  if (late.length) fail(late[0], LATE);
}

if (process.argv[2] === "workload") await Promise.all(Array.from({ length: SENDERS }, keepSending));
else await runAudit(await text(process.stdin));
