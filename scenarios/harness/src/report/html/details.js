// The panel with the details of a step or a message, its causes and consequences.

// Says what a message was and what became of it.
function messageText(view, message) {
  const { at } = view.run.events, kind = view.run.kinds[message.kind];
  const fate = message.lost !== undefined ? 'lost' : message.arrived === undefined ? 'still in flight at the end' : `arrives after ${duration(at[message.arrived] - at[message.sent])}`;
  return `${message.answer ? `answer to ${kind}` : kind}, ${nodeName(view, message.from)} → ${nodeName(view, message.to)}, ${fate}`;
}

const eventText = (view, event) => view.run.events.texts[view.run.events.text[event]];

// Returns the events that led to this one, the latest first.
function causes(view, event) {
  const found = [];
  for (let cause = view.run.events.cause[event]; cause >= 0 && found.length < 60; cause = view.run.events.cause[cause]) found.push(cause);
  return found;
}

// Returns the step of each event that belongs to one.
function owners(view) {
  return view.owners ||= new Map(view.run.steps.flatMap(step => [[step.first, step], ...(step.messages || []).flatMap(m => [[m.sent, step], [m.arrived, step], [m.lost, step]])]));
}

// Returns the step to which an event belongs, or else the last one before it.
function stepOf(view, event) {
  return owners(view).get(event) || view.run.steps.findLast(step => step.first <= event) || view.run.steps[0];
}

function eventItem(view, event) {
  const step = stepOf(view, event), message = step.messages?.find(m => m.sent === event || m.arrived === event);
  const text = [element('time', {}, clock(view.run.events.at[event])), element('span', {}, eventText(view, event))];
  return element('li', {}, element('button', { click: () => reveal(view, step, message) }, ...text));
}

// Returns a list of which only the beginning is shown at first.
function longList(items, most, rest) {
  const list = element('ol', {}, ...items.slice(0, most)), more = items.slice(most);
  const show = () => list.lastChild.replaceWith(...more);
  if (more.length) list.append(element('li', {}, element('button', { class: 'quiet', click: show }, `⋯ ${plural(more.length, rest)}`)));
  return list;
}

// Returns the facts of an event as the trace has them, with a link to it.
function facts(view, event) {
  const { id, at, payload } = view.run.events, rows = [['at', clock(at[event]) + (data.untimed ? '' : ` (${count(at[event])} ns)`)]];
  if (payload[event]) rows.push(['payload', payload[event]]);
  if (id[event]) rows.push(data.is_history ? ['link', element('a', { href: `#event-${id[event]}` }, `operation ${id[event]}`)] : ['in the trace', element('a', { href: `#event-${id[event]}` }, `event ${id[event]}`)]);
  return [element('h3', {}, eventText(view, event)), definitions(rows)];
}

const definitions = rows => element('dl', {}, ...rows.flatMap(([key, value]) => [element('dt', {}, key), element('dd', {}, value)]));

function showDetails(view, step, message) {
  const { run } = view, main = message || step.messages?.[0], parts = [];
  const close = element('button', { click: closeDetails, title: 'Close (Esc)', 'aria-label': 'Close' }, '✕');
  parts.push(element('header', {}, element('h2', {}, message ? messageText(view, message) : step.text), close));
  const start = message ? message.sent : step.look === 'violation' ? run.chain[0] ?? run.end : step.first;
  const why = causes(view, start).map(event => eventItem(view, event));
  if (step.facts) parts.push(definitions(step.facts));
  if (!data.is_history) parts.push(element('h3', {}, 'Caused by'), why.length ? longList(why, 10, 'earlier cause') : element('p', { class: 'quiet' }, 'no earlier event'));
  const effects = main?.arrived === undefined ? [] : run.events.cause.flatMap((cause, event) => cause === main.arrived && owners(view).has(event) ? [eventItem(view, event)] : []);
  if (effects.length) parts.push(element('h3', {}, 'Effects'), longList(effects, 8, 'more event'));
  if (!message && step.messages?.length > 1) {
    const items = step.messages.map(m => element('li', {}, element('button', { click: () => pick(view, step, m) }, messageText(view, m))));
    parts.push(element('h3', {}, 'Messages'), longList(items, 12, 'more message'));
  }
  const events = message ? [message.sent, message.arrived ?? message.lost] : main ? [main.sent, main.arrived ?? main.lost] : [step.first, step.last];
  for (const event of new Set(events)) if (event !== undefined) parts.push(...facts(view, event));
  $('details').replaceChildren(...parts);
  $('details').hidden = false;
}

// Selects a step: its details are shown, and the address of the report names its event.
function pick(view, step, message) {
  views.forEach(other => other.picked = null);
  view.picked = step;
  view.shown.add(step);
  showDetails(view, step, message);
  const id = view.run.events.id[message ? message.sent : step.first];
  if (view === views[0] && id) history.replaceState(null, '', `#event-${id}`);
  drawAll();
}

// Scrolls to a step, which is shown from now on.
function reveal(view, step, message) {
  view.shown.add(step);
  trim(view, [step]);
  pick(view, step, message);
  const item = view.rows.find(row => row.step === step)?.item;
  item?.scrollIntoView({ block: 'center' });
  item?.firstChild.focus({ preventScroll: true });
}

function closeDetails() {
  const view = views.find(view => view.picked), step = view?.picked;
  $('details').hidden = true;
  if (!view) return;
  view.picked = null;
  drawAll();
  view.rows.find(row => row.step === step)?.item.firstChild.focus({ preventScroll: true });
}
