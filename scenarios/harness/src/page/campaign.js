// The HTML report of a campaign: failures first, then all stories, then how often each event was seen.

// Returns a table. Cells are texts or elements; columns of numbers are aligned to the right.
function table(titles, rows) {
  const isNumber = titles.map((_, n) => rows.some(row => typeof row[n] === 'number'));
  const cell = (value, n) => element('td', { class: isNumber[n] && 'number' }, typeof value === 'number' ? count(value) : value);
  const head = element('tr', {}, ...titles.map((title, n) => element('th', { class: isNumber[n] && 'number' }, title)));
  return element('table', {}, element('thead', {}, head), element('tbody', {}, ...rows.map(row => element('tr', {}, ...row.map(cell)))));
}

function failureItem(story, failure) {
  const title = element('b', {}, failure.headline), witness = element('p', { class: 'lines' }, failure.witness);
  const link = failure.page ? element('a', { href: failure.page }, title) : title;
  const facts = element('p', { class: 'quiet' }, `${story.name}, ${failure.frequency}. `, element('code', {}, failure.replay));
  return element('article', {}, link, witness, facts);
}

function verdictCell({ verdict, failures }) {
  const look = failures.length ? 'bad' : verdict === 'holds' ? 'good' : 'unsure';
  return element('span', { class: look }, verdict);
}

function storyRow(story) {
  const name = element('span', { title: story.claim || '' }, story.name), rate = story.runs ? `${Number((100 * story.failed / story.runs).toPrecision(3))} %` : '';
  return [name, verdictCell(story), story.runs, story.tested, story.failed, rate, story.undecided, story.inconclusive, story.recovered || ''];
}

function eventRows(story) {
  const rate = share => share < 0.1 ? `1 in ${count(Math.round(1 / share))}` : share.toFixed(1);
  return story.seen.map(([event, times]) => [story.name, event, times, times ? rate(times / Math.max(story.runs, 1)) : element('b', { class: 'unsure' }, 'never')]);
}

function fill(id, title, ...content) {
  if (content.length) $(id).append(element('h2', {}, title), ...content);
}

document.body.classList.toggle('failed', data.failed);
$('verdict').textContent = data.verdict;
$('about').textContent = data.about;
$('title').textContent = data.title;
$('theme').onclick = otherTheme;
for (const part of data.open_parts) $('title').after(element('p', { class: 'unsure' }, part));
fill('failures', 'Failures', ...data.stories.flatMap(story => story.failures.map(failure => failureItem(story, failure))));
fill('failures', 'Warnings', ...data.stories.flatMap(story => story.warnings.map(warning => element('p', {}, element('b', {}, story.name), ` ${warning}`))));
fill('stories', 'Stories', table(['story', 'result', 'runs', 'tested something', 'failed', 'rate', 'undecided', 'inconclusive', 'recovered within'], data.stories.map(storyRow)));
const events = data.stories.flatMap(eventRows);
if (events.length) fill('events', 'Events', table(['story', 'event', 'times', 'per run'], events));
fill('events', 'Reached by no run', ...data.unreached.map(place => element('p', {}, place)));
document.documentElement.dataset.ready = 'yes';
