// Rows, buttons, filters and keys.

// Returns whether a step is on the chain of causes of the failure.
const isOnChain = (run, step) => step.needed || step.look === 'call' || step.messages?.some(m => run.chain.includes(m.arrived));

const WORDS = /(#\w+|[\w.-]*\d(?:[\w.-]*\w)?)/;

// Marks the ids and values that the evidence names: who else had to do with them.
function marked(view, text) {
  if (data.cluster?.is_explained_by_trail) return underlined(text, data.cluster.trails.map(trail => trail.value));
  view.clues ||= new Set(data.witness.join(' ').split(WORDS).filter(word => /^(#\w+|[a-z][\w.-]*\d[\w.-]*)$/i.test(word) && !view.run.nodes.includes(word)));
  return text.split(WORDS).map(word => view.clues.has(word) ? element('mark', {}, word) : word);
}

function rowItem(view, row) {
  const { step, fold } = row;
  if (fold) {
    const text = foldText(view, row);
    return element('li', { class: 'fold' }, element('button', { title: 'Show the most important of these', click: () => unfold(view, row) }, text));
  }
  const isCause = isOnChain(view.run, step);
  const marks = [step === view.picked && 'picked', view.hits.has(step) && 'hit'].filter(Boolean).join(' ');
  const alike = step.alike ? element('small', {}, ` (and ${count(step.alike)} similar)`) : null;
  const said = step.said ? element('small', { class: 'payload' }, ' ', ...marked(view, step.said)) : null;
  const button = element('button', { class: marks, click: () => pick(view, step) }, element('time', {}, clock(view.run.events.at[step.first])), element('span', {}, ...(step.look === 'violation' ? [step.text] : marked(view, step.text)), said, alike));
  return element('li', { class: `${step.look} ${isCause ? 'chain' : ''} ${step.wrong ? 'contradicts' : ''}` }, button);
}

// Shows the most important steps of a fold, and keeps its place on the screen.
function unfold(view, row) {
  const { fold } = row, top = row.item.getBoundingClientRect().top;
  choose(view, fold.length <= 18 ? fold.length : AT_FIRST, fold);
  trim(view, fold);
  drawAll();
  const first = view.rows.find(({ step }) => step && fold.includes(step));
  if (!first) return;
  scrollBy(0, first.item.getBoundingClientRect().top - top);
  first.item.firstChild.focus({ preventScroll: true });
}

function showMore() {
  for (const view of views) choose(view, Math.min(view.shown.size + 12, AT_MOST), view.run.steps.filter(step => isWanted(view, step)));
  drawAll();
}

function showLess() {
  for (const view of views) {
    const few = Math.max(view.shown.size - 12, 4);
    view.shown.clear();
    choose(view, few, view.run.steps.filter(step => isWanted(view, step)));
  }
  drawAll();
}

// Fills a menu with a box for each name; what is not ticked is hidden.
function filter(id, names, off) {
  $(id).hidden = !names.length;
  const box = name => {
    const change = event => { if (event.target.checked) off.delete(name); else off.add(name); drawAll(); };
    return element('label', {}, element('input', { type: 'checkbox', checked: 'checked', change }), ` ${name === 'world' ? 'the test' : name}`);
  };
  $(id).lastElementChild.replaceChildren(...[...new Set(names)].map(box));
}

// Moves the focus among the rows.
function walk(by) {
  const buttons = [...document.querySelectorAll('.steps button')], at = buttons.indexOf(document.activeElement);
  buttons[Math.min(Math.max(at + by, 0), buttons.length - 1)]?.focus();
}

// Goes to the message that led to the selected step.
function goToCause() {
  const view = views.find(view => view.picked);
  if (!view) return;
  const start = view.picked.look === 'violation' ? view.run.chain[0] ?? view.run.end : view.picked.first;
  const cause = causes(view, start).find(event => stepOf(view, event) !== view.picked);
  if (cause !== undefined) reveal(view, stepOf(view, cause));
}

const KEYS = {
  j: () => walk(1), k: () => walk(-1), ArrowDown: () => walk(1), ArrowUp: () => walk(-1), c: goToCause,
  '+': showMore, '=': showMore, '-': showLess, '/': () => $('search').focus(), Escape: closeDetails,
};

function onKey(event) {
  const isTyping = event.target.matches('input[type=search]');
  if (isTyping && event.key === 'Escape') return event.target.blur();
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey || !KEYS[event.key]) return;
  if (event.key.startsWith('Arrow') && !event.target.closest('.steps')) return;
  event.preventDefault();
  KEYS[event.key]();
}

function startControls() {
  $('more').onclick = showMore;
  $('less').onclick = showLess;
  $('theme').onclick = () => { otherTheme(); overview(views[0]); };
  $('search').oninput = event => search(event.target.value);
  $('search').onkeydown = event => { if (event.key === 'Enter') nextHit(event.shiftKey ? -1 : 1); };
  $('overview').onclick = event => jump(views[0], event.offsetX / $('overview').clientWidth);
  filter('nodes', views.flatMap(view => data.is_history ? view.run.nodes.slice(1) : view.run.nodes), hidden.nodes);
  filter('kinds', views.flatMap(view => view.run.kinds), hidden.kinds);
  document.addEventListener('keydown', onKey);
  addEventListener('hashchange', openLink);
  let width = 0;
  new ResizeObserver(() => { if (width !== $('runs').clientWidth) { width = $('runs').clientWidth; drawAll(); } }).observe($('runs'));
}
