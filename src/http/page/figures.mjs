// Parses /metrics, and formats numbers for display.

export class Metrics {
  constructor(text) {
    this.time = Date.now();
    this.series = [...text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)].map(([, name, labels = '', value]) => ({
      name,
      labels: Object.fromEntries([...labels.matchAll(/(\w+)="([^"]*)"/g)].map(([, label, of]) => [label, of])),
      value: Number(value),
    }));
  }

  all(name) {
    return this.series.filter((of) => of.name === name);
  }

  // Returns the sum of the metric's series that have these labels.
  sum(name, labels = {}) {
    const fits = (of) => Object.entries(labels).every(([label, value]) => of.labels[label] === value);
    return this.all(name).filter(fits).reduce((sum, of) => sum + of.value, 0);
  }
}

// Computes how counters have changed between two readings.
export class Interval {
  constructor(before, now) {
    this.before = before;
    this.now = now;
  }

  increase(name, labels) {
    return Math.max(0, this.now.sum(name, labels) - this.before.sum(name, labels));
  }

  rate(name, labels) {
    return this.now.time > this.before.time ? this.increase(name, labels) * 1000 / (this.now.time - this.before.time) : 0;
  }

  // Returns null if `count` did not increase.
  mean(total, count) {
    return this.increase(count) === 0 ? null : this.increase(total) / this.increase(count);
  }

  commandRate() {
    return this.rate('redis_commands_processed_total');
  }

  runTime() {
    return this.mean('redis_commands_duration_seconds_total', 'redis_commands_processed_total');
  }

  // `what` is 'read' or 'write'.
  quorumWait(what) {
    return this.mean(`quorate_quorum_${what}_wait_seconds_total`, `quorate_quorum_${what}_waits_total`);
  }
}

const rounded = (number) => Number(number.toPrecision(3));

export const count = (number) => Math.round(number).toLocaleString('en');

export function bytes(number) {
  const power = number < 1 ? 0 : Math.min(4, Math.floor(Math.log2(number) / 10));
  return `${rounded(number / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

export function duration(seconds) {
  if (seconds === null) return '–';
  const units = [[172800, 86400, 'days'], [7200, 3600, 'h'], [120, 60, 'min'], [1, 1, 's'], [1e-3, 1e-3, 'ms']];
  const [, unit, name] = units.find(([from]) => seconds >= from) ?? [0, 1e-6, 'µs'];
  return seconds === 0 ? '0 s' : `${unit > 1 ? Math.round(seconds / unit) : rounded(seconds / unit)} ${name}`;
}

// Formats a time, and omits the date if it is today.
export const moment = (ms) => new Date(ms).toLocaleString('sv').replace(`${new Date().toLocaleDateString('sv')} `, '');

export const addressOf = (member) => member.ip ? `${member.ip}:${member.port}` : `port ${member.port}`;
