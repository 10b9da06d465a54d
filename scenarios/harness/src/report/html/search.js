// The search in all steps and events.

let hits = [], hit = -1;

// Returns the searchable text of a step: its sentence, and the events and payloads of its messages.
function searchText(view, step) {
  const { events } = view.run, numbers = (step.messages || []).flatMap(m => [m.sent, m.arrived, m.lost]).concat(step.first);
  const texts = numbers.filter(event => event !== undefined).map(event => `${eventText(view, event)} ${events.payload[event] || ''}`);
  return `${step.text} ${step.said || ''}\n${texts.join('\n')}`.toLowerCase();
}

function search(text) {
  const wanted = text.trim().toLowerCase();
  hits = [];
  hit = -1;
  for (const view of views) {
    view.texts ||= wanted && view.run.steps.map(step => searchText(view, step));
    const found = wanted ? view.run.steps.filter((step, n) => view.texts[n].includes(wanted) && isWanted(view, step)) : [];
    view.hits = new Set(found);
    hits.push(...found.map(step => ({ view, step })));
  }
  $('hits').textContent = wanted ? `${plural(hits.length, 'row')}${hits.length ? ': Enter for the next' : ''}` : '';
  drawAll();
}

// Goes to the next hit, or to the one before.
function nextHit(by) {
  if (!hits.length) return;
  hit = (hit + by + hits.length) % hits.length;
  reveal(hits[hit].view, hits[hit].step);
  $('search').focus({ preventScroll: true });
  $('hits').textContent = `${count(hit + 1)} of ${plural(hits.length, 'row')}`;
}
