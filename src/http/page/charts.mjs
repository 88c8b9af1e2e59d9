// Draws the ring and the charts with Chart.js.
import { Total, bytes, duration, moment, percent, perSecond } from './figures.mjs';
import { COLOURS as SEVERITIES } from './panels.mjs';

// Okabe and Ito's palette, which colour-blind people can tell apart.
const COLOURS = ['#0072b2', '#e69f00', '#009e73', '#cc79a7', '#56b4e9', '#d55e00', '#f0e442'];
const UNHEALTHY = '#8886';
const MIB = 1024 * 1024; // Memory is plotted in MiB, so that the ticks are round numbers.
const MARK_WIDTH = 16, MARK_ROWS = 3; // for the numbers of events, in pixels

const seen = []; // Addresses in order of appearance, so that each node keeps its colour.
const styled = (name) => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`);

export function colourOf(address) {
  if (!seen.includes(address)) seen.push(address);
  return COLOURS[seen.indexOf(address) % COLOURS.length];
}

// Draws a line for each event. Its number is left out where those of more severe events have no more room.
const eventMarks = {
  id: 'marks',
  afterDatasetsDraw({ ctx, chartArea, scales, marks = [] }) {
    const taken = [];
    ctx.save();
    ctx.setLineDash([3, 3]);
    ctx.font = 'bold 11px system-ui, sans-serif';
    for (const event of marks) {
      const x = scales.x.getPixelForValue(event['time-ms']);
      if (x < chartArea.left || x > chartArea.right) continue;
      ctx.strokeStyle = ctx.fillStyle = styled(SEVERITIES[event.severity]);
      ctx.beginPath();
      ctx.moveTo(x, chartArea.top);
      ctx.lineTo(x, chartArea.bottom);
      ctx.stroke();
      const row = taken.filter((other) => Math.abs(other - x) < MARK_WIDTH).length;
      taken.push(x);
      if (row < MARK_ROWS) ctx.fillText(event.number, x + 2, chartArea.top + 10 + 12 * row);
    }
    ctx.restore();
  },
};

function draw(id, type, data, options, marks) {
  Chart.defaults.color = styled('faint');
  Chart.defaults.borderColor = styled('line');
  const chart = Chart.getChart(id) ?? new Chart(id, { type, plugins: [eventMarks] });
  Object.assign(chart, { data, marks, options: { animation: false, maintainAspectRatio: false, ...options } });
  chart.update();
}

// Draws one circle for each position in the preference list, the first one outermost.
export function drawRing(ring, nodes) {
  const healthy = nodes.filter((node) => ['alive', 'returning'].includes(node.liveness));
  const colours = new Map(healthy.map((node) => [node.id, colourOf(node.address)]));
  const datasets = Array.from({ length: ring.n }, (_, copy) => ({
    data: ring.ranges.map(([first, last]) => last - first + 1),
    backgroundColor: ring.ranges.map(([, , ids]) => colours.get(ids[copy]) ?? UNHEALTHY),
    borderWidth: 0,
  }));
  draw('ring', 'doughnut', { datasets }, { cutout: '45%', events: [] });
}

// A line has a label, a function that returns its value for a Total, and perhaps a single node.
function drawLines(id, { times, samplesAt, spanMs, marks }, format, lines) {
  const datasets = lines.map(({ label, value, node, colour }, i) => ({
    label,
    data: times.map((time) => {
      const samples = (samplesAt.get(time) ?? []).filter((of) => !node || of.node === node);
      return { x: time - spanMs / 2, y: samples.length ? value(new Total(samples)) : null };
    }),
    borderColor: colour ?? COLOURS[i],
    backgroundColor: colour ?? COLOURS[i],
    borderWidth: node ? 1 : 2,
    pointRadius: times.length < 30 ? 2 : 0,
  }));
  const near = (time) => marks.filter((of) => Math.abs(of['time-ms'] - time) <= spanMs / 2).slice(0, MARK_ROWS);
  const tooltip = {
    title: ([point]) => moment(point.raw.x),
    label: (point) => `${point.dataset.label}: ${format(point.raw.y ?? 0)}`,
    footer: ([point]) => near(point.raw.x).map((of) => `${of.number}: ${of.kind}, ${of.node}`),
  };
  draw(id, 'line', { datasets }, {
    interaction: { mode: 'index', intersect: false },
    scales: {
      x: { type: 'linear', min: times[0] - spanMs, max: Date.now(), ticks: { maxTicksLimit: 5, maxRotation: 0, callback: moment } },
      y: { beginAtZero: true, ticks: { maxTicksLimit: 5, callback: format } },
    },
    plugins: { legend: { position: 'bottom', labels: { boxWidth: 12 } }, tooltip: { callbacks: tooltip } },
  }, marks);
  const latest = datasets.map(({ label, data }) => `${label}: ${format(data.at(-1)?.y ?? 0)}`);
  document.getElementById(id).setAttribute('aria-label', `Now ${latest.join(', ')}`);
}

// `samples` are those of the chosen nodes, oldest first, and `events` have their numbers.
export function drawHistory(samples, spanMs, events) {
  if (samples.length === 0) return;
  const samplesAt = new Map();
  for (const sample of samples) samplesAt.set(sample.time, [...samplesAt.get(sample.time) ?? [], sample]);
  const first = samples[0].time;
  const times = Array.from({ length: (samples.at(-1).time - first) / spanMs + 1 }, (_, i) => first + i * spanMs);
  const rank = (event) => Object.keys(SEVERITIES).indexOf(event.severity);
  const series = { times, samplesAt, spanMs, marks: [...events].sort((a, b) => rank(a) - rank(b)) };
  const nodes = [...new Set(samples.map((of) => of.node))].sort();
  // More lines than colours could not be told apart.
  const withNodes = (value) => [
    { label: nodes.length === 1 ? nodes[0] : 'all nodes', value, colour: styled('text') },
    ...nodes.length === 1 || nodes.length > COLOURS.length ? [] : nodes.map((node) => ({ label: node, value, node, colour: colourOf(node) })),
  ];
  drawLines('load', series, perSecond, withNodes((of) => of.rate('commands')));
  drawLines('errors', series, perSecond, withNodes((of) => of.rate('errors')));
  drawLines('memory', series, (mib) => bytes(mib * MIB), withNodes((of) => of.sum('memory') / MIB));
  drawLines('latency', series, duration, [['execution', 'execution'], ['quorum', 'write quorum']].flatMap(([histogram, label]) =>
    [50, 99].map((rank) => ({ label: `${label} p${rank}`, value: (of) => of.percentile(histogram, rank / 100) }))));
  const isCache = samples.some((of) => of.maxmemory || of.evictions);
  for (const figure of document.querySelectorAll('.cache')) figure.hidden = !isCache;
  if (!isCache) return;
  drawLines('hits', series, percent, [
    { label: 'hit rate', value: (of) => of.hitRate() },
    { label: 'estimate for twice the memory', value: (of) => of.hitRateAtDoubleSize() },
  ]);
  drawLines('evictions', series, perSecond, withNodes((of) => of.rate('evictions')));
}
