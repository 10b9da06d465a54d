// The rows of a run: the steps that are shown, and folds that count the rest. A view is one run in the HTML report.

const AT_FIRST = 24, AT_LEAST = 9, AT_MOST = 400;
const LEAST_SCORE = 2.5;
const hidden = { nodes: new Set(), kinds: new Set() };

function newView(run, root) {
  const view = { run, root, shown: new Set(), rows: [], knots: [], columns: new Map(), picked: null, hits: new Set() };
  view.list = root.querySelector('ol');
  view.picture = root.querySelector('.picture');
  view.names = root.querySelector('.names');
  view.story = root.querySelector('.story');
  view.delay = usualDelay(run);
  // The last event that is drawn. A run is drawn up to its failure, and a history as a whole.
  view.last = data.is_history ? run.events.at.length - 1 : run.end;
  const worthy = run.steps.filter(step => step.score >= (data.failed ? LEAST_SCORE / 3 : LEAST_SCORE));
  if (data.is_history) choose(view, AT_MOST, run.steps);
  else choose(view, AT_FIRST, worthy.length < 6 ? run.steps.filter(step => step.score > 0) : worthy);
  return view;
}

// Returns the usual time of a message in flight, at least 0.1 ms; in a history, that of an operation.
function usualDelay(run) {
  const at = run.events.at, delays = data.is_history ? run.steps.map(step => at[step.last] - at[step.first]) : [];
  for (const step of run.steps) for (const m of step.messages || []) if (m.arrived !== undefined) delays.push(at[m.arrived] - at[m.sent]);
  delays.sort((a, b) => a - b);
  return Math.max(delays[delays.length >> 1] || 0, data.is_history ? 1 : 1e5);
}

// Shows the most important of some steps.
function choose(view, most, steps) {
  [...steps].sort((a, b) => b.score - a.score).slice(0, most).forEach(step => view.shown.add(step));
}

// Hides the least important steps where too many are shown: the report stays quick.
function trim(view, keep = []) {
  if (view.shown.size <= AT_MOST) return;
  const fresh = new Set(keep);
  const old = [...view.shown].filter(step => !fresh.has(step)).sort((a, b) => a.score - b.score);
  old.slice(0, view.shown.size - AT_MOST).forEach(step => view.shown.delete(step));
}

// Hides the least important steps until the failure is on the first screen.
function fit(view) {
  const isBelow = () => view.rows.find(({ step }) => step?.look === 'violation')?.item.getBoundingClientRect().bottom + scrollY > innerHeight;
  const steps = [...view.shown].filter(step => !step.wrong).sort((a, b) => a.score - b.score);
  while (steps.length > AT_LEAST && isBelow()) {
    view.shown.delete(steps.shift());
    drawAll();
  }
}

// Returns whether the filters let a step through.
function isWanted(view, step) {
  if (step.look === 'violation') return true;
  if (step.look === 'difference') return !views[1].root.hidden;
  const names = view.run.nodes, kinds = view.run.kinds;
  if (step.messages) {
    return !hidden.kinds.has(kinds[step.messages[0].kind]) && !hidden.nodes.has(names[step.node])
      && step.messages.some(m => !hidden.nodes.has(names[m.to]));
  }
  return !hidden.nodes.has(names[step.node]);
}

// Divides the steps into shown ones and folds of all between them.
function makeRows(view) {
  const rows = [];
  for (const step of view.run.steps) {
    const isShown = view.shown.has(step) && isWanted(view, step);
    const needsFold = step.gap || !isShown && isWanted(view, step);
    if (needsFold && !rows.at(-1)?.fold) rows.push({ fold: [], gap: 0 });
    if (step.gap) rows.at(-1).gap += step.gap;
    if (isShown) rows.push({ step });
    else if (isWanted(view, step)) rows.at(-1).fold.push(step);
  }
  return rows;
}

const NOUNS = { disk: ['disk access', 'disk accesses'], loss: ['loss', 'losses'] };

// Says what a fold contains: the three most frequent sorts of steps.
function foldText(view, { fold, gap }) {
  const sorts = new Map();
  for (const step of fold) {
    const sort = step.messages ? `× ${view.run.kinds[step.messages[0].kind]}` : step.look;
    sorts.set(sort, (sorts.get(sort) || 0) + 1);
  }
  const most = [...sorts].sort((a, b) => b[1] - a[1]);
  const parts = most.slice(0, 3).map(([sort, times]) => sort.startsWith('×') ? `${count(times)} ${sort}` : plural(times, ...NOUNS[sort] || [sort]));
  if (most.length > 3) parts.push(`${count(most.slice(3).reduce((sum, [, times]) => sum + times, 0))} more`);
  if (gap) parts.push(`${plural(gap, 'row')} not on this page`);
  return '⋯ ' + parts.join(', ');
}

// Assigns a height to every event that is drawn. The order is that of the trace; long silences are cut short.
function place(view) {
  const at = view.run.events.at, points = [];
  view.rows.forEach((row, n) => {
    if (!row.step) return;
    const { first, last, look, messages } = row.step;
    points.push({ event: first, row, fold: view.rows[n - 1]?.fold && view.rows[n - 1] });
    const inner = messages ? messages.flatMap(m => [m.sent, m.arrived ?? -1, m.lost ?? -1]) : look === 'operation' || look === 'call' || look === 'fault' ? [last] : [];
    for (const event of inner) if (event > first && event <= view.last) points.push({ event });
  });
  points.sort((a, b) => a.event - b.event || (a.row ? 0 : 1) - (b.row ? 0 : 1));
  let top = 6, free = 0, now = points.length ? at[points[0].event] : 0;
  view.knots = [];
  for (const { event, row, fold } of points) {
    if (at[event] > now && !fold) top += Math.min(3 + 2 * Math.log2(1 + (at[event] - now) / view.delay), 10);
    if (fold) { fold.y = Math.max(top - 8, free); top = free = fold.y + fold.height; }
    if (row) {
      row.y = top = Math.max(top, free);
      free = top + row.height;
      top += 12;
    }
    if (view.knots.at(-1)?.event !== event) view.knots.push({ event, y: row ? row.y + 12 : top });
    now = at[event];
  }
  const rest = view.rows.at(-1);
  if (rest?.fold) { rest.y = Math.max(top, free + 4); free = rest.y + rest.height; }
  view.height = Math.max(free, top) + 30;
}

// Returns the height of an event: what is not shown takes no room.
function y(view, event) {
  const knots = view.knots;
  let low = 0, high = knots.length - 1;
  if (high < 0 || event <= knots[0].event) return knots[0]?.y ?? 0;
  if (event >= knots[high].event) return knots[high].y;
  while (high - low > 1) {
    const middle = (low + high) >> 1;
    if (knots[middle].event <= event) low = middle; else high = middle;
  }
  const [a, b] = [knots[low], knots[high]];
  return a.y + (b.y - a.y) * (event - a.event) / (b.event - a.event);
}
