// Plots the latency and the outcome of each operation against the faults, on the time axis of the lanes.

const OUTCOMES = ['succeeded', 'refused', 'unanswered', 'missing', 'contradicts'];

function drawLatency(bars, x, left, width) {
  const HEIGHT = 110, TOP = 20, [run] = data.runs;
  const operations = OUTCOMES.flatMap(look => bars.filter(bar => bar.look === look));
  if (!operations.length) return;
  const exponent = bar => Math.log10(Math.max(bar.until - bar.from, 1e3));
  const exponents = operations.filter(bar => bar.look !== 'unanswered').map(exponent);
  const low = Math.floor(exponents.reduce((a, b) => Math.min(a, b), 9)), high = Math.ceil(exponents.reduce((a, b) => Math.max(a, b), low + 1));
  const y = power => HEIGHT - 4 - (power - low) / (high - low) * (HEIGHT - TOP - 4);
  const plot = element('svg', { width, height: HEIGHT, role: 'img', 'aria-label': 'The latency of each operation at the time of its call' });
  const title = (bar, more = '') => element('title', {}, `${clock(bar.from)}, ${run.nodes[bar.node]}: ${bar.text}${more}`);
  const shade = bar => element('rect', { x: x(bar.from), width: Math.max(x(bar.until) - x(bar.from), 1), height: HEIGHT }, title(bar));
  const faults = element('g', { class: 'shade' });
  for (const bar of bars) if (bar.look === 'fault' || bar.look === 'down') faults.append(shade(bar));
  plot.append(faults);
  for (let power = low; power <= high; power++) {
    plot.append(element('line', { class: 'tick', x1: left, x2: width - 12, y1: y(power), y2: y(power) }), element('text', { class: 'label', y: y(power) + 3 }, duration(10 ** power)));
  }
  for (const bar of operations) {
    const isOpen = bar.look === 'unanswered', cy = isOpen ? 5 : y(exponent(bar));
    plot.append(element('circle', { class: `bar ${bar.look}`, cx: x(bar.from), cy, r: bar.look === 'contradicts' ? 4 : 2 }, title(bar, isOpen ? '' : ` (${duration(bar.until - bar.from)})`)));
  }
  $('latency').parentNode.hidden = false;
  $('latency').replaceChildren(plot, element('p', { class: 'quiet' }, 'Faults are shaded, and operations without an answer are at the top.'));
}
