// What all HTML reports share: the data, elements, times, light and dark.

const $ = id => document.getElementById(id);
const data = JSON.parse($('data').textContent);
const SHAPES = new Set(['svg', 'g', 'line', 'path', 'rect', 'circle', 'text', 'title', 'defs', 'marker', 'polyline']);

// Makes an element. Children are elements or texts; texts are never taken for HTML.
function element(name, attributes = {}, ...children) {
  const made = SHAPES.has(name) ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (typeof value === 'function') made.addEventListener(key, value);
    else if (value !== undefined && value !== false) made.setAttribute(key, value);
  }
  made.append(...children.filter(child => child !== null && child !== undefined));
  return made;
}

const count = number => number.toLocaleString('en');
const plural = (number, one, many = one + 's') => `${count(number)} ${number === 1 ? one : many}`;

// Returns a time of the run. Milliseconds keep a digit, so that neighbours can be told apart.
function clock(nanos) {
  if (data.untimed) return `#${count(nanos)}`;
  if (data.runs[0].ends_at < 1e6) return duration(nanos);
  if (nanos >= 1e10) return `${(nanos / 1e9).toFixed(2)} s`;
  return `${(nanos / 1e6).toFixed(nanos < 1e9 ? 1 : 0)} ms`;
}

// Returns a duration with three digits.
function duration(nanos) {
  const [size, unit] = [[1e9, 's'], [1e6, 'ms'], [1e3, 'µs'], [1, 'ns']].find(([size]) => nanos >= size) || [1, 'ns'];
  return `${Number((nanos / size).toPrecision(3))} ${unit}`;
}

const colour = name => getComputedStyle(document.documentElement).getPropertyValue('--' + name).trim();

// `#dark` and `#light` at the end of the address choose the colours, for links and pictures.
function setTheme(theme) {
  document.documentElement.dataset.theme = theme;
}
const isDark = matchMedia('(prefers-color-scheme: dark)').matches;
setTheme(location.hash.includes('dark') || isDark && !location.hash.includes('light') ? 'dark' : 'light');

function otherTheme() {
  setTheme(document.documentElement.dataset.theme === 'dark' ? 'light' : 'dark');
}
