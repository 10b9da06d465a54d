// The trails: what all nodes logged and sent about a value of the failed assertion.

let currentTrail = null;

// Underlines the occurrences of some values that are not part of a longer word.
function underlined(text, values) {
  const patterns = values.filter(Boolean).map(value => value.replace(/[.*+?^${}()|[\]\\]/g, '\\$&'));
  if (!patterns.length) return [text];
  const parts = text.split(new RegExp(`(?<![a-zA-Z0-9])(${patterns.join('|')})(?![a-zA-Z0-9])`));
  return parts.map((part, index) => index % 2 ? element('mark', {}, part) : part);
}

function trailItem({ at, node, to, text, remarks, level, rank }) {
  const { nodes } = data.runs[0];
  const who = rank === 'fault' ? 'fault' : to === null ? nodes[node] : `${nodes[node]} → ${nodes[to]}`;
  const summary = element('summary', {}, element('time', {}, clock(at)), element('b', {}, who),
    element('span', {}, ...underlined(text, [currentTrail.value])), remarks.length ? element('em', {}, remarks.join('; ')) : null);
  return element('details', { class: `log ${level} ${rank}` }, summary);
}

function showTrail(trail, showsAll = false) {
  currentTrail = trail;
  const choice = other => element('button', { 'aria-pressed': String(other === trail), click: () => showTrail(other) }, other.value ?? other.title);
  const rows = trail.rows.filter(row => showsAll || row.is_shown);
  const rest = trail.rows.length - rows.length;
  const more = rest ? element('button', { class: 'more', click: () => showTrail(trail, true) }, `Show ${plural(rest, 'more row')}`) : null;
  const others = timeline.trails.filter(other => other !== trail);
  const heading = trail.title ? [trail.title, ...others.map(choice)] : trail.value ? ['What happened to', ...timeline.trails.map(choice)] : ['The last faults before the failure'];
  $('trail').replaceChildren(element('h2', {}, ...heading, more), ...rows.map(trailItem));
  $('trail').classList.toggle('dispute', Boolean(trail.title));
  if (trail.note) $('trail').append(element('small', {}, trail.note));
  drawLanes();
}

// Puts the failed tests and their assertions into the head, and folds the program's output.
function showFailures() {
  const MOST = 3;
  const values = timeline.trails.map(trail => trail.value);
  const item = ({ title, message }) => element('div', {}, title, message ? element('code', { title: message }, ...underlined(message, values)) : null);
  const rest = data.failures.length - MOST;
  $('title').replaceChildren(...data.failures.slice(0, MOST).map(item));
  const summary = element('summary', { class: 'quiet' }, rest > 0 ? `${plural(rest, 'more failure')}, and the last output` : 'The last output');
  const output = element('code', {}, data.whole_witness || data.witness.join('\n'));
  $('witness').replaceChildren(element('details', {}, summary, ...data.failures.slice(MOST).map(item), output));
}
