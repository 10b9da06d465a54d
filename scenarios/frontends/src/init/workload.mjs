// The workload and the audit of story.toml. Fill in submit() and audit().
import assert from "node:assert";
import http from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const API = "http://app:8000";
const IDS = Array.from({ length: 40 }, (_, index) => `order-${100 + index}`);
const acknowledged = [];

// Sends one piece of work. After a fault it is called again with the same id.
async function submit(id) {
  notFilledIn("submit"); // Delete this line, and adapt the request.
  await request("PUT", `${API}/orders/${id}`, { amount: 5 });
  return id; // If the server assigns the id, return the one from its response.
}

// Checks that each id in `acknowledged` took effect exactly once.
async function audit() {
  notFilledIn("audit"); // Delete this line, and adapt the request.
  exactlyOnce(await request("GET", `${API}/orders`));
}

// Compares an array of ids with the acknowledged ones.
function exactlyOnce(done) {
  const count = (ids, id) => ids.filter((other) => String(other) === String(id)).length;
  const lost = acknowledged.filter((id) => count(done, id) < count(acknowledged, id));
  assert(lost.length === 0, `acknowledged but lost: [${lost.join(", ")}]`);
  const repeated = [...new Set(done)].filter((id) => count(done, id) > 1);
  assert(repeated.length === 0, `done more than once: [${repeated.join(", ")}]`);
}

class Unavailable extends Error {}

// Returns the response as JSON or text. A 5xx status is retried, and a 4xx status fails.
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

async function retry(action) {
  for (;;) {
    try {
      return await action();
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error;
      console.log(`retrying: ${error.message}`);
      await sleep(300);
    }
  }
}

function notFilledIn(name) {
  console.log(`1..0 # SKIP fill in ${name}() in workload.mjs`); // This makes the run undecided.
  process.exit();
}

if (process.argv[2] === "workload") {
  for (const id of IDS) {
    const result = await retry(() => submit(id));
    console.log(`acknowledged ${result ?? id}`);
    await sleep(250); // Spread the work over the storm.
  }
} else {
  for (const [, id] of (await text(process.stdin)).matchAll(/^acknowledged (.*)/gm)) acknowledged.push(id);
  if (acknowledged.length === 0) notFilledIn("submit");
  // Give background jobs 30 seconds to finish.
  for (let attemptsLeft = 6; ; attemptsLeft--) {
    try {
      await retry(audit);
      break;
    } catch (error) {
      if (!(error instanceof assert.AssertionError) || attemptsLeft === 0) throw error;
      await sleep(5000);
    }
  }
}
