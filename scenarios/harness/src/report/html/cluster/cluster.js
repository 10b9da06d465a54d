// The first screen of a cluster: a lane for each node, the log lines that matter, and all logs.

const timeline = data.cluster || data.timeline;
const LANE = 20, LOG_PAGE = 300;
const BAR_NAMES = { up: 'up', fault: 'cut off, or another fault', down: 'down', leader: 'latest known leader', succeeded: 'an operation that succeeded', refused: 'failed', unanswered: 'has no answer', missing: 'a write that the last read lacks', contradicts: 'contradicts others' };

// Returns the times that the lanes show: the whole run, unless all that matters lies in a small part of it.
function timeRange(run) {
  const { bars, logs, key_lines } = timeline, whole = { from: 0, until: run.ends_at || 1 };
  const isFault = bar => bar.look === 'fault' || bar.look === 'down';
  const times = [
    ...bars.filter(bar => isFault(bar) || bar.look === 'contradicts' || bar.look === 'missing').map(bar => bar.from),
    ...(currentTrail?.value ? currentTrail.rows : []).map(row => row.at), ...key_lines.map(index => logs[index].at), run.events.at[run.end],
  ];
  const first = times.reduce((a, b) => Math.min(a, b)), last = times.reduce((a, b) => Math.max(a, b)), margin = (last - first) / 4;
  if (!data.failed || !margin || last - first > whole.until / 3) return whole;
  return { from: Math.max(first - margin, 0), until: Math.min(last + margin, whole.until) };
}

function drawLanes() {
  const { logs, key_lines } = timeline, [run] = data.runs, width = $('cluster').clientWidth, { from, until } = timeRange(run);
  const bars = timeline.bars.filter(bar => bar.until >= from && bar.from <= until);
  const nodes = [...new Set([...bars, ...key_lines.map(index => logs[index])].map(({ node }) => node))].sort((a, b) => a - b);
  const left = 12 + 8 * Math.min(14, Math.max(2, ...nodes.map(node => run.nodes[node].length))), floor = nodes.length * LANE;
  const scale = (width - left - 12) / (until - from), x = at => left + (Math.min(Math.max(at, from), until) - from) * scale, y = node => nodes.indexOf(node) * LANE;
  const picture = element('svg', { width, height: floor + 16, role: 'img', 'aria-label': 'A lane for each node, time to the right' });
  const unit = 10 ** Math.floor(Math.log10((until - from) / 10)), step = [1, 2, 5, 10, 20, 50, 100].map(times => times * unit).find(step => step * scale > 70) || Infinity;
  for (let at = from && Math.ceil(from / step) * step; x(at) < width - 40; at += step) {
    picture.append(element('line', { class: 'tick', x1: x(at), x2: x(at), y2: floor + 4 }), element('text', { class: 'label', x: x(at) + 3, y: floor + 12 }, from ? clock(at) : at ? duration(at) : '0'));
  }
  for (const node of nodes) picture.append(element('text', { y: y(node) + 14 }, run.nodes[node].slice(0, 14)));
  // A client's operations lie on top of its faults.
  for (const look of Object.keys(BAR_NAMES)) for (const bar of bars.filter(bar => bar.look === look)) {
    const height = { up: 2, leader: 4, down: 16, fault: 16, contradicts: 16 }[look] || 8, long = Math.max(x(bar.until) - x(bar.from) - 1, look === 'contradicts' ? 4 : 2);
    const title = element('title', {}, `${clock(bar.from)}, ${run.nodes[bar.node]}: ${bar.text}`);
    picture.append(element('rect', { class: `bar ${look}`, x: x(bar.from), y: y(bar.node) + (look === 'leader' ? 0 : (LANE - height) / 2), width: long, height }, title));
    const label = [bar.label, bar.label.replace(/^(cut off|cannot reach|does not hear).*/, 'cut off')].find(label => 7 * label.length < long);
    if (label && look !== 'leader' && !run.clients.includes(bar.node)) picture.append(element('text', { class: 'inside', x: x(bar.until) - 5, y: y(bar.node) + 14 }, label));
  }
  if (data.failed) picture.append(element('line', { class: 'rule violation', x1: x(run.events.at[run.end]), x2: x(run.events.at[run.end]), y2: floor }));
  for (const { at, node, text } of currentTrail?.rows || []) {
    if (currentTrail.value && text.includes(currentTrail.value) && nodes.includes(node)) picture.append(element('circle', { class: 'mention', cx: x(at), cy: y(node) + LANE / 2, r: 3 }));
  }
  const taken = new Map();
  key_lines.forEach((index, place) => {
    const { at, node } = logs[index], cx = Math.min(Math.max(x(at), (taken.get(node) || 0) + 15), width - 8);
    taken.set(node, cx);
    picture.append(element('circle', { class: 'pin', cx, cy: y(node) + 10, r: 7 }), element('text', { class: 'number', x: cx - 3, y: y(node) + 13.5 }, place + 1));
  });
  const sample = ([look, name]) => element('span', {}, element('i', { class: `sample bar ${look}` }), name);
  $('lanes').replaceChildren(picture, element('p', { class: 'quiet' }, ...Object.entries(BAR_NAMES).filter(([look]) => bars.some(bar => bar.look === look)).map(sample),
    currentTrail?.value ? sample(['mention', currentTrail.value]) : null));
  drawLatency(bars, x, left, width);
}

// Returns an entry of a log. It unfolds to its lines as they were printed.
function logItem({ at, node, level, message, lines }, number) {
  const more = lines.length > 1 ? element('small', {}, ` (${plural(lines.length, 'line')})`) : null;
  const summary = element('summary', {}, number ? element('i', {}, number) : null, element('time', {}, duration(at)), element('b', {}, data.runs[0].nodes[node]), element('span', {}, message, more));
  return element('details', { class: `log ${level}` }, summary, element('pre', {}, lines.join('\n')));
}

// Shows the entries that have all words of the search in their lines, their node or their level.
function searchLogs(most = LOG_PAGE) {
  const { logs, left_out } = timeline, words = $('log-search').value.toLowerCase().split(' ');
  const text = entry => entry.searched ||= `${data.runs[0].nodes[entry.node]} ${entry.level} ${entry.lines.join(' ')}`.toLowerCase();
  const found = logs.filter(entry => words.every(word => text(entry).includes(word)));
  $('log-hits').textContent = plural(found.length, 'entry', 'entries') + (left_out ? `; the ${count(left_out)} farthest from the failure are only in the trace` : '');
  $('log-list').replaceChildren(...found.slice(0, most).map(entry => logItem(entry)));
  if (found.length > most) $('log-list').append(element('button', { class: 'chip', click: () => searchLogs(4 * most) }, 'Show more'));
}

function startCluster() {
  const { logs, key_lines } = timeline;
  $('cluster').hidden = false;
  // The steps of a shrunk run with readable messages tell more than its lanes, so they keep the first screen.
  $('cluster').open = $('cluster').firstChild.hidden = Boolean(data.cluster || timeline.trails.length && (!data.summary || timeline.trails[0].has_copies));
  // Key lines are about the run's first failure, which a trail of copies may not be.
  if (data.other_failures.length) $('trail').before($('key-lines'));
  $('logs').hidden = !data.cluster;
  $('key-lines').append(...key_lines.map((index, place) => logItem(logs[index], place + 1)));
  $('logs').ontoggle = $('log-search').oninput = () => searchLogs();
  new ResizeObserver(drawLanes).observe($('overview'));
  if (timeline.trails.length) showTrail(timeline.trails[0]);
  else drawLanes();
}
