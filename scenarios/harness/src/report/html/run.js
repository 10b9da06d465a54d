// The HTML report of a run: its head, its views, and links to events.

let views = [];

function drawAll() {
  views.filter(view => !view.root.hidden).forEach(draw);
  align();
  const [first] = views, { steps, left_out } = first.run, isOwn = step => step && step.look !== 'difference';
  const shown = first.rows.filter(row => isOwn(row.step)).length;
  $('shown').textContent = `${count(shown)} of ${plural(steps.filter(isOwn).length + left_out, 'row')}`;
  overview(first);
}

// Moves the second run so that both begin to differ at the same height.
function align() {
  const [one, other] = views.map(view => view.rows.find(({ step }) => step?.look === 'difference')?.y);
  if (!views[1]) return;
  const isBeside = !views[1].root.hidden && getComputedStyle($('runs')).flexDirection === 'row';
  views[1].story.style.marginTop = `${isBeside ? Math.max(0, one - other) : 0}px`;
}

// Shows or hides the second run.
function toggleOther() {
  const { root } = views[1];
  root.hidden = !root.hidden;
  views[0].root.querySelector('h2').hidden = root.hidden;
  $('beside').textContent = root.hidden ? 'Compare' : 'One run';
  $('beside').title = root.hidden ? `Show ${views[1].run.name}` : '';
  for (const view of views) for (const step of view.run.steps) if (step.look === 'difference') view.shown[root.hidden ? 'delete' : 'add'](step);
  drawAll();
}

// Adds a line with a title to the head.
function fact(title, ...content) {
  $('facts').append(element('h2', {}, title), element('div', {}, ...content));
}

function head() {
  if (data.is_history) $('nodes').firstElementChild.textContent = 'Clients';
  const [view] = views, { run } = view, [first, ...rest] = data.witness;
  document.body.classList.toggle('failed', data.failed);
  $('verdict').textContent = data.verdict;
  $('about').textContent = data.about;
  $('title').textContent = first || (data.failed ? data.violated : 'No check failed in this run');
  // The last lines of a program are mostly a stack trace, and the first of them is an arbitrary one.
  const quoted = rest.findIndex(line => line.startsWith('|'));
  const isLong = data.cluster ? rest.length > 1 : rest.length - quoted > 10;
  const folded = isLong && quoted >= 0 ? rest.splice(quoted) : [];
  $('witness').textContent = rest.join('\n');
  if (folded.length) $('witness').append(element('details', {}, element('summary', { class: 'quiet' }, plural(folded.length, 'more line')), element('code', {}, folded.join('\n'))));
  if (data.whole_witness) $('witness').append(element('details', {}, element('summary', { class: 'quiet' }, 'Show full values'), element('code', {}, data.whole_witness)));
  if (data.failures.length) showFailures();
  else if (data.violated && data.violated !== $('title').textContent) fact('Failed check', element('b', {}, data.violated));
  if (data.other_failures.length) fact('Also failed', ...data.other_failures.map(title => element('div', {}, title)));
  if (data.claim && !data.failures.length) fact('Story', element('span', { class: 'quiet' }, data.claim));
  if (data.clues.length) clues();
  faults(view);
  const losses = run.steps.filter(step => step.look === 'loss' && step.first <= run.end).slice(-3);
  // These trails name only the losses that have to do with the failure.
  const trailHasLosses = data.cluster?.is_explained_by_trail || timeline?.trails[0]?.has_copies || timeline?.trails[0]?.subject === 'ending';
  if (losses.length && !trailHasLosses) fact('Lost', ...losses.map(step => element('button', { class: 'chip', click: () => reveal(view, step) }, step.text.replace(' power loss:', ''))));
  if (data.waits.length && !data.cluster) fact('Waiting', longList(data.waits.map(wait => element('li', {}, wait)), 3, 'more task'));
  if (data.silence && !data.cluster) fact('Cut off', element('span', { class: 'unheard' }, data.silence, '. The run passes if the messages arrive. Missed events are shaded.'));
  if (run.cycle) fact('Because', ...run.cycle.map(([from, , why]) => element('div', {}, element('button', { class: 'chip', click: () => reveal(view, stepOf(view, from)) }, why))));
  else if (data.is_history && data.failed) contradiction(view);
  if (data.decision) decision(view);
  for (const remark of data.remarks) fact('Note', remark);
  if (run.left_out && !data.cluster) fact('Shortened', `${count(run.events.at.length)} of ${count(run.total)} events are on this page: those that matter most, and those nearest to the ${data.failed ? 'failure' : 'end'}.`);
  if (data.replay) fact('Replay', element('code', {}, data.replay));
  if (data.debug) fact('Debug', element('code', {}, data.debug));
  legend(run);
}

// Links to the last operations that contradict each other, which may be far down in a history.
function contradiction(view) {
  const chips = view.run.steps.filter(step => step.wrong).slice(-6).map(step => element('button', { class: 'chip', click: () => reveal(view, step) }, step.text));
  if (chips.length) fact('Go to', ...chips);
}

// Lists the dead connections and uncaught exceptions, and folds those that are probably harmless.
function clues() {
  const item = ({ what, since }) => element('li', { class: 'clue' }, element('b', {}, what), element('div', {}, since));
  const shown = data.clues.filter(clue => clue.is_relevant).length;
  fact('Clues', longList(data.clues.map(item), shown, 'weaker clue'));
}

// Explains only what the report contains.
function legend(run) {
  const looks = new Set(run.steps.map(step => step.look)), has = {
    chain: run.steps.some(step => isOnChain(run, step)), unknown: run.known.length, fault: looks.has('fault'), state1: looks.has('state'), operation: looks.has('operation'),
    answer: run.steps.some(step => step.messages?.some(m => m.answer)), ordered: run.steps.some(step => step.place), wrong: run.steps.some(step => step.wrong), cycle: run.cycle,
  };
  for (const line of document.querySelectorAll('[data-needs]')) line.hidden = !has[line.dataset.needs];
}

// Names the faults that the failure needs, or else the late or lost messages that it needs, or else all faults.
function faults(view) {
  const all = new Map();
  const earlier = view.run.steps.filter(step => step.first <= view.run.end), injected = earlier.filter(step => step.look === 'fault');
  const messages = data.summary?.startsWith('no faults') ? [] : earlier.filter(step => step.needed && step.messages?.length);
  const shown = [injected.filter(step => step.needed), messages, injected].find(steps => steps.length) ?? [];
  for (const step of shown) all.set(step.text, step);
  const MOST = data.cluster?.is_explained_by_trail ? 3 : 4, chips = [...all.values()].sort((a, b) => b.score - a.score).slice(0, MOST).sort((a, b) => a.first - b.first).map(step => element('button', { class: 'chip', click: () => reveal(view, step) }, step.text));
  const more = all.size > MOST ? `and ${count(all.size - MOST)} more ` : '';
  const rest = chips.length && data.summary?.startsWith('no faults') ? '(the story itself injects these)' : chips.length ? `(${data.summary})` : data.summary;
  if (data.summary) fact('Shrunk to', ...chips, element('span', { class: 'quiet' }, `${more}${rest}`));
  else if (chips.length && !timeline?.trails[0]?.title) fact('Faults', ...chips, element('span', { class: 'quiet' }, `${more}${data.failed && !data.is_history ? '(shrinking the run shows which of them matter)' : ''}`));
}

function decision(view) {
  const { before, after, sentence } = data.decision, part = ({ failed, futures }) => failed / futures, share = moment => `${Math.round(100 * part(moment))} %`;
  if (part(after) - part(before) < 0.2) return fact('Turning point', element('span', { class: 'quiet' }, `No single decision caused the failure: ${share(data.curve[0])} of the runs with the same start also fail.`));
  const { at } = view.run.events, step = view.run.steps.findLast(step => at[step.first] <= after.at_ns) || view.run.steps[0];
  fact('Turning point', element('button', { class: 'chip', click: () => reveal(view, step) }, `at ${clock(after.at_ns)}: ${sentence}`),
    element('span', { class: 'quiet' }, `The probability of the failure (the red line) rises from ${share(before)} to ${share(after)} here.`));
}

// Goes to the event that the address of the report names.
function openLink() {
  const id = Number(/^#event-(\d+)/.exec(location.hash)?.[1]), [view] = views;
  const event = id ? view.run.events.id.indexOf(id) : -1;
  if (event >= 0 && view.picked?.first !== event) reveal(view, stepOf(view, event));
}

function runSection(run) {
  const section = element('section', { class: 'run' }, element('div', { class: 'heading' }, data.runs.length > 1 ? element('h2', {}, run.name) : null),
    element('div', { class: 'story' }, element('ol', { class: 'steps' })));
  section.firstChild.append(element('svg', { class: 'names', height: 24, 'aria-hidden': 'true' }));
  section.lastChild.append(element('svg', { class: 'picture', role: 'img', 'aria-label': 'A line for each node, time downwards, messages as arrows' }));
  return section;
}

views = data.runs.map(run => {
  const section = runSection(run);
  $('runs').append(section);
  return newView(run, section);
});
head();
if (timeline) startCluster();
startControls();
if (views[1]) {
  $('beside').hidden = false;
  $('beside').onclick = toggleOther;
  views[1].root.hidden = !data.hides_other;
  toggleOther();
} else drawAll();
if (!data.is_history) fit(views[0]);
openLink();
document.documentElement.dataset.ready = 'yes';
