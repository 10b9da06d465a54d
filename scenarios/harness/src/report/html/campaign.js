// The HTML report of a campaign: failures first, then all stories, then what they tested.

// Returns a table. Cells are texts or elements; columns of numbers are aligned to the right.
function table(titles, rows) {
  const isNumber = titles.map((_, n) => rows.some(row => typeof row[n] === 'number'));
  const cell = (value, n) => element('td', { class: isNumber[n] && 'number' }, typeof value === 'number' ? count(value) : value);
  const head = element('tr', {}, ...titles.map((title, n) => element('th', { class: isNumber[n] && 'number' }, title)));
  return element('table', {}, element('thead', {}, head), element('tbody', {}, ...rows.map(row => element('tr', {}, ...row.map(cell)))));
}

function failureItem(story, { headline, witness, page, status, facts, replay }, isGone = false) {
  const title = element('b', {}, headline), lines = witness.split('\n'), rest = lines.splice(3);
  const item = element('article', { class: isGone && 'gone' }, status && element('span', { class: `status ${status === 'new' ? 'bad' : 'quiet'}` }, status),
    page ? element('a', { href: page }, title) : title, element('p', { class: 'quiet' }, [story.name, ...facts].join(' · ')));
  if (isGone) return item;
  item.append(element('p', { class: 'lines' }, lines.join('\n')));
  if (rest.length) item.append(element('details', { class: 'lines' }, element('summary', { class: 'quiet' }, plural(rest.length, 'more line')), rest.join('\n')));
  item.append(element('p', {}, element('code', {}, replay)));
  return item;
}

function coverageItem({ name, runs, coverage, faults, actions, servers }) {
  const tables = [
    [['fault', 'times', 'per run'], Object.entries(faults).sort((a, b) => b[1] - a[1]).map(([kind, times]) => [kind, times, perRun(times, runs)])],
    [['action', 'ok', 'failed', 'unknown', 'met a fault'], Object.entries(actions).map(([action, { ok, failed, unknown, struck }]) => [action, ok, failed, unknown, struck])],
    [['server', 'ok', 'failed', 'unknown'], Object.entries(servers).map(([server, { ok, failed, unknown }]) => [server, ok, failed, unknown])],
  ].filter(([, rows]) => rows.length).map(([titles, rows]) => table(titles, rows));
  return element('details', { open: data.stories.length <= 5 && '' }, element('summary', {}, name),
    element('div', { class: 'coverage' }, element('ul', {}, ...coverage.map(line => element('li', {}, line))), ...tables));
}

function perRun(times, runs) {
  const share = times / Math.max(runs, 1);
  return !times ? element('b', { class: 'unsure' }, 'never') : share < 0.1 ? `1 in ${count(Math.round(1 / share))}` : share.toFixed(1);
}

function storyRow(story) {
  const name = element('span', { title: story.claim || '' }, story.name), rate = story.runs ? `${Number((100 * story.failed / story.runs).toPrecision(3))} %` : '';
  return [name, element('span', { class: story.look }, story.verdict), story.runs, story.passed, story.failed, rate, story.undecided, story.inconclusive];
}

function eventRows(story) {
  return story.seen.map(([event, times]) => [story.name, event, times, perRun(times, story.runs)]);
}

function untestedRow({ kind, name, story, reason, file, line, lines }) {
  const why = { setting: 'no run had this value', fault: 'enabled, but never struck', action: 'never succeeded', operation: 'never answered', assertion: 'never reached, or never true' };
  const place = file ? element('span', { title: file }, `${file.split('/').slice(-2).join('/')}:${line}`) : story || '';
  return [kind, name, reason || why[kind] || `${plural(lines, 'line')} that never ran`, place];
}

function fill(id, title, ...content) {
  if (content.length) $(id).append(element('h2', {}, title), ...content);
}

document.body.classList.toggle('failed', data.failed);
$('verdict').textContent = data.verdict;
if (!data.passed && !data.failed) $('verdict').style.color = 'var(--fault)';
$('about').textContent = data.about;
$('title').textContent = data.title;
$('theme').onclick = otherTheme;
for (const part of data.open_parts) $('title').after(element('p', { class: 'unsure' }, part));
fill('failures', 'Failures', ...data.stories.flatMap(story => story.failures.map(failure => failureItem(story, failure))));
fill('failures', 'Earlier failures', ...data.stories.flatMap(story => story.gone.map(failure => failureItem(story, failure, true))));
fill('failures', 'Warnings', ...data.stories.flatMap(story => story.warnings.map(warning => element('p', {}, element('b', {}, story.name), ` ${warning}`))));
fill('stories', 'Stories', table(['story', 'result', 'runs', 'passed', 'failed', 'failure rate', 'undecided', 'inconclusive'], data.stories.map(storyRow)));
const untested = data.never_tested.length ? [table(['kind', 'name', 'why', 'where'], data.never_tested.map(untestedRow))] : [];
if (data.source_coverage) untested.unshift(element('p', {}, `Coverage: ${data.source_coverage}. Only the largest functions are listed.`));
fill('untested', 'Never tested', ...untested);
fill('tested', 'What was tested', ...data.stories.filter(story => story.coverage.length).map(coverageItem));
const events = data.stories.flatMap(eventRows);
if (events.length) fill('events', 'Assertions and events', table(['story', 'event', 'times', 'per run'], events));
document.documentElement.dataset.ready = 'yes';
