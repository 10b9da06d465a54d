// The strip above the diagram: the whole run to scale, with its messages, faults and the probability of the failure.

function overview(view) {
  $('overview').classList.toggle('curve', data.curve.length > 0);
  const canvas = $('overview'), brush = canvas.getContext('2d'), ratio = devicePixelRatio || 1;
  const { events, steps, end, ends_at } = view.run, width = canvas.clientWidth, height = canvas.clientHeight, floor = height - 15;
  const x = at => at / (ends_at || 1) * (width - 2) + 1;
  canvas.width = width * ratio;
  canvas.height = height * ratio;
  brush.scale(ratio, ratio);
  for (const step of steps.filter(step => step.look === 'fault')) {
    brush.fillStyle = colour('fault-ground');
    brush.fillRect(x(events.at[step.first]), 0, Math.max(x(events.at[step.last]) - x(events.at[step.first]), 2), floor);
  }
  drawTraffic(brush, view, x, width, floor);
  if (data.curve.length) drawCurve(brush, x, floor);
  brush.fillStyle = colour('chain');
  for (const { step } of view.rows) if (step) brush.fillRect(x(events.at[step.first]) - 1, floor, 2, 4);
  if (data.failed) {
    brush.fillStyle = colour('wrong');
    brush.fillRect(Math.min(x(events.at[end]), width - 2) - 1, 0, 2.5, floor + 4);
  }
  brush.fillStyle = colour('quiet');
  brush.font = '11px system-ui, sans-serif';
  brush.textBaseline = 'bottom';
  brush.fillText('0', 1, height);
  brush.textAlign = 'right';
  brush.fillText(clock(ends_at), width - 1, height);
}

// Draws how many messages were sent at each time, on a logarithmic scale; in a history, how many operations were called.
function drawTraffic(brush, view, x, width, floor) {
  const { run } = view, size = Math.ceil(width / 3) + 1;
  if (view.traffic?.length !== size) {
    view.traffic = new Float64Array(size);
    const starts = step => data.is_history ? [step.first] : (step.messages || []).map(m => m.sent);
    for (const step of run.steps) for (const event of starts(step)) view.traffic[Math.floor(x(run.events.at[event]) / 3)]++;
  }
  const bars = view.traffic;
  const most = Math.log2(1 + bars.reduce((a, b) => Math.max(a, b), 0));
  brush.fillStyle = colour('life');
  bars.forEach((times, n) => {
    const tall = times ? 3 + (floor - 6) * Math.log2(1 + times) / most : 0;
    brush.fillRect(n * 3, floor - tall, 2, tall);
  });
}

// Draws how many of all continuations failed, by the time until which the run was kept.
function drawCurve(brush, x, floor) {
  const top = share => floor - (floor - 3) * share;
  brush.strokeStyle = colour('wrong');
  brush.lineWidth = 1.8;
  brush.beginPath();
  for (const { at_ns, failed, futures } of data.curve) brush.lineTo(x(at_ns), top(failed / futures));
  brush.stroke();
  if (!data.decision) return;
  const { at_ns, failed, futures } = data.decision.after;
  brush.fillStyle = colour('wrong');
  brush.beginPath();
  brush.arc(x(at_ns), top(failed / futures), 4, 0, 7);
  brush.fill();
}

// Shows what happened at a time of the strip.
function jump(view, share) {
  const at = share * view.run.ends_at, { events } = view.run;
  const distance = step => Math.abs(events.at[step.first] - at);
  const near = view.run.steps.filter(step => isWanted(view, step)).sort((a, b) => distance(a) - distance(b)).slice(0, 40);
  choose(view, 6, near);
  if (near[0]) reveal(view, near[0]);
}
