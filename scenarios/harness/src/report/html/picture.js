// The space-time diagram: a line for each node, time downwards.

// With more nodes, only those have a line that take part in a step that is shown.
const MOST_COLUMNS = 7;
// The most pixels for one client of a history.
const WIDEST_CLIENT = 260;

// Returns the nodes from left to right: clients, servers, and the test where it takes part.
function drawnNodes(view) {
  const { nodes, clients, steps } = view.run, isClient = new Set(clients);
  view.active ||= new Set(steps.flatMap(step => step.messages ? step.messages.flatMap(m => [m.from, m.to]) : [step.node, ...step.other_nodes || []]));
  const needsTest = view.rows.some(({ step }) => step && (step.node === 0 || step.messages?.some(m => m.to === 0)));
  let all = [...nodes.keys()].filter(node => node === 0 ? needsTest : view.active.has(node) && !hidden.nodes.has(nodes[node]));
  if (all.length > MOST_COLUMNS) {
    const shown = new Set(view.rows.flatMap(({ step }) => !step ? [] : step.messages ? step.messages.flatMap(m => [m.from, m.to]) : [step.node, ...step.other_nodes || []]));
    all = all.filter(node => shown.has(node));
  }
  return all.sort((a, b) => (a === 0) - (b === 0) || isClient.has(b) - isClient.has(a) || nodes[a].localeCompare(nodes[b], 'en', { numeric: true }));
}

const nodeName = (view, node) => node === 0 ? 'the test' : view.run.nodes[node];

function draw(view) {
  const focused = view.rows.find(row => row.item?.contains(document.activeElement))?.step;
  view.rows = makeRows(view);
  const width = view.story.clientWidth, nodes = drawnNodes(view);
  const share = width < 640 ? Math.max(0.5, Math.min(0.62, 1 - nodes.length * 30 / width)) : Math.max(0.4, Math.min(0.68, 1 - nodes.length * 62 / width));
  view.list.replaceChildren(...view.rows.map(row => row.item = rowItem(view, row)));
  const widest = Math.min(1000, Math.max(width < 640 ? 0 : 250, width * share));
  const margin = data.is_history ? Math.min(widest, operationsWidth(view)) : widest, room = width - margin - 14;
  view.space = data.is_history ? Math.min(room / nodes.length, WIDEST_CLIENT) : room / nodes.length;
  // The bars of a history have their labels on the right.
  const indent = data.is_history ? Math.min(28, 0.4 * view.space) : 0.4 * view.space;
  view.columns = new Map(nodes.map((node, n) => [node, indent + n * view.space]));
  for (const row of view.rows) row.item.style.width = `${margin}px`;
  for (const row of view.rows) row.height = row.item.offsetHeight;
  place(view);
  for (const row of view.rows) row.item.style.top = `${row.y}px`;
  view.story.style.height = `${view.height}px`;
  view.picture.setAttribute('width', room);
  drawNames(view, room, width);
  paint(view, room);
  if (focused) view.rows.find(row => row.step === focused)?.item.firstChild.focus({ preventScroll: true });
}

// Returns the width that the rows of a history's operations need, so that the bars can begin right next to them.
function operationsWidth(view) {
  const items = view.rows.filter(({ step }) => step?.look === 'operation').map(row => row.item);
  return Math.max(300, ...items.map(item => item.offsetWidth + 2));
}

function drawNames(view, room, width) {
  view.names.setAttribute('width', room);
  view.names.style.marginLeft = `${width - room}px`;
  view.names.replaceChildren();
  for (const [node, x] of view.columns) {
    const name = nodeName(view, node), text = element('text', { x, y: 16, 'text-anchor': 'middle' }, name, element('title', {}, name));
    view.names.append(text);
    // The names of replicas differ at their ends, so a long one loses its middle.
    for (let kept = name.length - 1; kept > 0 && text.getComputedTextLength() > view.space - 3; kept--) {
      const start = Math.floor(kept / 2);
      text.firstChild.data = kept > 2 ? `${name.slice(0, start)}…${name.slice(start - kept)}` : name.slice(-kept);
    }
  }
}

function paint(view, room) {
  const layers = { back: element('g'), middle: element('g'), front: element('g'), labels: element('g') };
  paintUnknown(view, layers);
  for (const x of view.columns.values()) layers.back.append(element('line', { x1: x, y1: 0, x2: x, y2: view.height - 24, class: 'life' }));
  if (data.is_history) paintOperations(view, layers);
  else paintSpans(view, layers);
  for (const { step } of view.rows) if (step) paintStep(view, layers, step, room);
  paintChain(view, layers);
  paintOrder(view, layers);
  paintCycle(view, layers);
  view.picture.setAttribute('height', view.height);
  view.picture.replaceChildren(layers.back, layers.middle, layers.front, layers.labels);
}

// Shades what happened on other nodes and had not reached the one that decided.
function paintUnknown(view, { back }) {
  const { known, end, decided_by } = view.run, width = Math.min(view.space - 6, 64), bottom = y(view, end);
  for (const [node, last] of known) {
    const x = view.columns.get(node), top = y(view, last);
    if (x === undefined || bottom - top < 10) continue;
    back.append(element('rect', { x: x - width / 2, y: top, width, height: bottom - top, rx: 3, class: 'unknown' },
      element('title', {}, `${nodeName(view, decided_by)} could not know of this`)));
  }
}

const NOTABLE = /leader|holds|primary|master/;

// Returns the class for the colour of a state: green to lead or to hold something, pale for the most usual state.
function stateClass(view, text) {
  const sort = text.replace(/\d+/g, '');
  if (NOTABLE.test(sort)) return 'state1';
  if (!view.states) {
    const times = new Map(), at = view.run.events.at;
    for (const step of view.run.steps) {
      if (step.look !== 'state') continue;
      const key = step.short.replace(/\d+/g, '');
      if (!NOTABLE.test(key)) times.set(key, (times.get(key) || 0) + at[step.last] - at[step.first]);
    }
    view.states = [...times].sort((a, b) => b[1] - a[1]).map(([key]) => key);
  }
  const index = view.states.indexOf(sort);
  return `state${index && 2 + (index - 1) % 3}`;
}

// Draws what lasts: faults, states, operations. They are drawn also where their steps are folded.
function paintSpans(view, { back, front }) {
  const end = view.run.end, WIDTH = { state: 18, fault: 10, operation: 12 }, labelled = new Map();
  view.spans ||= view.run.steps.filter(step => WIDTH[step.look] && step.last > step.first && step.first <= end)
    .flatMap(step => [step.node, ...step.other_nodes || []].map(node => ({ step, node })));
  const lanes = 1 + view.spans.reduce((most, { step }) => Math.max(most, step.lane || 0), 0);
  for (const look of ['state', 'fault', 'operation']) {
    for (const { step, node } of view.spans) {
      const x = view.columns.get(node);
      if (step.look !== look || x === undefined) continue;
      const top = y(view, step.first), height = y(view, Math.min(step.last, end)) - top, width = WIDTH[look] / (look === 'state' ? lanes : 1);
      if (height < 2) continue;
      const kind = look === 'state' ? stateClass(view, step.short) : step.wrong ? `${look} contradicts` : look;
      const left = look === 'state' ? x - 9 + width * (step.lane || 0) : x - width / 2;
      back.append(element('rect', { x: left, y: top, width, height, rx: 3, class: `span ${kind}`, click: () => pick(view, step) }, element('title', {}, step.text)));
      const at = Math.max(top + 14, (labelled.get(node) ?? -20) + 15), text = look === 'operation' ? '' : step.short;
      const isNamed = look === 'fault' || view.shown.has(step);
      if (!isNamed || !text || at > top + height - 2 || view.space < 72) continue;
      labelled.set(node, at);
      front.append(label(view, x, 13, at, text));
    }
  }
}

// Draws each row of a history as a bar, with its label at the height of the row.
function paintOperations(view, { back, labels }) {
  for (const { step } of view.rows) {
    const x = view.columns.get(step?.node);
    if (x === undefined || step.look === 'violation') continue;
    const top = y(view, step.first), height = Math.max(y(view, step.last) - top, 6), kind = `span ${step.look} ${step.wrong ? 'contradicts' : ''}`;
    back.append(element('rect', { x: x - 6, y: top, width: 12, height, rx: 3, class: kind, click: () => pick(view, step) }, element('title', {}, step.text)));
    const text = label(view, x, 11, top + 4, step.short);
    text.classList.add(step.wrong ? 'of-wrong' : 'of-operation');
    labels.append(text);
  }
}

// Returns a text to the right of a column, as much as fits there.
function label(view, x, distance, y, text) {
  const room = Math.min(view.space, view.picture.width.baseVal.value - x + 20), most = Math.floor((room - distance - 4) / 5.8);
  return element('text', { x: x + distance, y, class: 'label' }, text.length > most ? text.slice(0, most) + '…' : text);
}

function paintStep(view, layers, step, room) {
  const { back, middle, front } = layers, x = view.columns.get(step.node), top = y(view, step.first);
  if (step.look === 'violation' || step.look === 'difference') {
    back.append(element('line', { x1: 0, y1: top, x2: room, y2: top, class: `rule ${step.look}` }));
    if (x === undefined || step.look === 'difference') return;
    front.append(element('circle', { cx: x, cy: top, r: 9, class: 'wrong' }), element('path', { d: `M${x - 3.5} ${top - 3.5}l7 7m0 -7l-7 7`, class: 'cross' }));
    return;
  }
  if (x === undefined) return;
  back.append(element('line', { x1: -10, y1: top, x2: x, y2: top, class: 'guide' }));
  if (step.look === 'disk' || step.look === 'loss') middle.append(element('rect', { x: x - 4, y: top - 4, width: 8, height: 8, class: step.look === 'loss' ? 'wrong' : 'mark' }));
  if (step.look === 'note' || step.look === 'state') middle.append(element('circle', { cx: x, cy: top, r: 4, class: 'mark' }));
  if (step.look === 'call') {
    const to = view.columns.get(view.run.events.node[step.last]);
    if (to !== undefined) middle.append(element('line', { x1: x, y1: top, x2: to, y2: y(view, step.last), class: 'message chain', 'marker-end': 'url(#tip-chain)' }));
  }
  for (const message of step.messages || []) paintMessage(view, layers, step, message);
}

function paintMessage(view, { middle, front }, step, message) {
  const from = view.columns.get(message.from), to = view.columns.get(message.to);
  if (from === undefined || to === undefined) return;
  const isLost = message.lost !== undefined, isUnderWay = message.arrived === undefined && !isLost;
  const top = y(view, message.sent), low = isUnderWay ? top + 20 : Math.max(y(view, message.arrived ?? message.lost), top);
  const part = isLost || isUnderWay ? 0.6 : 1, x = from + (to - from) * part, end = top + (low - top) * part;
  const isOnChain = view.run.chain.includes(message.arrived) || step.needed && message.odd, kind = isOnChain ? 'chain' : isLost ? 'lost' : message.odd ? 'odd' : '';
  const tip = isLost ? undefined : `url(#tip${kind ? '-' + kind : ''})`;
  middle.append(element('line', { x1: from, y1: top, x2: x, y2: end, class: `message ${kind} ${message.answer ? 'answer' : ''}`, 'marker-end': tip }));
  if (isLost) middle.append(element('path', { d: `M${x - 5} ${end - 5}l10 10m0 -10l-10 10`, class: 'loss' }));
  front.append(element('line', { x1: from, y1: top, x2: x, y2: end, class: 'grip', click: () => pick(view, step, message) }, element('title', {}, messageText(view, message))));
}

// Draws the order that explains the operations: numbers next to the places where they took effect, joined by a line.
function paintOrder(view, { front }) {
  const shown = view.rows.map(row => row.step).filter(step => step?.place && view.columns.has(step.node));
  const points = shown.sort((a, b) => a.place[0] - b.place[0]).map(step => ({ number: step.place[0], x: view.columns.get(step.node) - 16, y: y(view, step.place[1]) + 6 }));
  front.append(element('polyline', { points: points.map(({ x, y }) => `${x},${y}`).join(' '), class: 'order' }));
  for (const { number, x, y } of points) {
    front.append(element('circle', { cx: x, cy: y, r: 8, class: 'place' }, element('title', {}, `took effect as number ${number}`)));
    front.append(element('text', { x, y: y + 4, 'text-anchor': 'middle', class: 'number' }, count(number)));
  }
}

// Draws why operations must come before others, as arrows from one to the next.
function paintCycle(view, { front }) {
  const at = event => { const { first, last, node } = stepOf(view, event); return { x: view.columns.get(node), y: (y(view, first) + y(view, Math.min(last, view.last))) / 2 }; };
  for (const [from, to, why] of view.run.cycle || []) {
    const [a, b] = [at(from), at(to)];
    if (a.x === undefined || b.x === undefined) continue;
    // To the right above, to the left below: arrows in both directions do not cover each other.
    const way = b.x < a.x ? -1 : 1, out = a.x + 30 * way, back = a.x === b.x ? b.x + 30 : b.x - 30 * way;
    const path = `M${a.x + 6 * way} ${a.y}C${out} ${a.y - 34 * way} ${back} ${b.y - 34 * way} ${b.x + (a.x === b.x ? 6 : -6 * way)} ${b.y}`;
    front.append(element('path', { d: path, class: 'cycle', 'marker-end': 'url(#tip-wrong)' }, element('title', {}, why)));
  }
}

// Draws the chain of causes along the nodes; between them it is a message.
function paintChain(view, { middle }) {
  const { chain, events } = view.run;
  for (let n = 0; n + 1 < chain.length; n++) {
    const [later, earlier] = [chain[n], chain[n + 1]], x = view.columns.get(events.node[later]);
    if (events.node[later] !== events.node[earlier] || x === undefined) continue;
    const [top, low] = [y(view, earlier), y(view, later)];
    if (low - top > 3) middle.prepend(element('line', { x1: x, y1: top, x2: x, y2: low, class: 'message chain' }));
  }
}
