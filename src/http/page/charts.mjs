// Draws the ring and the charts of the last hour with Chart.js.
import { Interval, bytes, count, duration } from './figures.mjs';

// Okabe and Ito's palette, which colour-blind people can tell apart.
const COLOURS = ['#0072b2', '#e69f00', '#009e73', '#cc79a7', '#56b4e9', '#d55e00', '#f0e442'];
const UNHEALTHY = '#8886';
const MIB = 1024 * 1024; // Memory is plotted in MiB, so that the ticks are round numbers.

const seen = []; // Member ids in order of appearance, so that each member keeps its colour.

export function colourOf(member) {
  if (!seen.includes(member.id)) seen.push(member.id);
  return ['alive', 'returning'].includes(member.liveness) ? COLOURS[seen.indexOf(member.id) % COLOURS.length] : UNHEALTHY;
}

function draw(id, type, data, options) {
  const style = getComputedStyle(document.documentElement);
  Chart.defaults.color = style.getPropertyValue('--faint');
  Chart.defaults.borderColor = style.getPropertyValue('--line');
  const chart = Chart.getChart(id) ?? new Chart(id, { type });
  chart.data = data;
  chart.options = { animation: false, maintainAspectRatio: false, ...options };
  chart.update();
}

// Draws one circle for each position in the preference list, the first one outermost.
export function drawRing(ring, members) {
  const colours = new Map(members.map((member) => [member.id, colourOf(member)]));
  const datasets = Array.from({ length: ring.n }, (_, copy) => ({
    data: ring.ranges.map(([first, last]) => last - first + 1),
    backgroundColor: ring.ranges.map(([, , ids]) => colours.get(ids[copy]) ?? UNHEALTHY),
    borderWidth: 0,
  }));
  draw('ring', 'doughnut', { datasets }, { cutout: '45%', events: [] });
}

// `lines` maps each line's label to a function that returns its value for an interval.
function drawLines(id, intervals, format, lines) {
  const datasets = Object.entries(lines).map(([label, value], i) => ({
    label,
    data: intervals.map(value),
    borderColor: COLOURS[i],
    backgroundColor: COLOURS[i],
    borderWidth: 2,
    pointRadius: intervals.length < 30 ? 2 : 0,
  }));
  const labels = intervals.map(({ now }) => new Date(now.time).toLocaleTimeString('sv'));
  draw(id, 'line', { labels, datasets }, {
    interaction: { mode: 'index', intersect: false },
    scales: {
      x: { ticks: { maxTicksLimit: 4, maxRotation: 0 } },
      y: { beginAtZero: true, ticks: { maxTicksLimit: 5, callback: format } },
    },
    plugins: {
      legend: { position: 'bottom', labels: { boxWidth: 12 } },
      tooltip: { callbacks: { label: (point) => `${point.dataset.label}: ${format(point.raw)}` } },
    },
  });
  const latest = datasets.map(({ label, data }) => `${label}: ${format(data.at(-1) ?? 0)}`);
  document.getElementById(id).setAttribute('aria-label', `Now ${latest.join(', ')}`);
}

export function drawHistory(samples) {
  const readings = samples.map((sample) => ({ time: sample.time, sum: (name) => sample[name] }));
  const intervals = readings.slice(1).map((now, i) => new Interval(readings[i], now));
  drawLines('load', intervals, count, {
    'executed here': (of) => of.commandRate(),
    'forwarded to other nodes': (of) => of.rate('quorate_forwarded_commands_total'),
  });
  drawLines('latency', intervals, duration, {
    'execution': (of) => of.runTime(),
    'write quorum': (of) => of.quorumWait('write'),
    'read quorum': (of) => of.quorumWait('read'),
  });
  drawLines('memory', intervals, (mib) => bytes(mib * MIB), {
    'allocated': ({ now }) => now.sum('redis_memory_used_bytes') / MIB,
    'resident': ({ now }) => now.sum('redis_memory_used_rss_bytes') / MIB,
  });
}
