// Parses /metrics, adds samples, and formats numbers for display.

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

// Adds the samples of api/history. Several nodes have run side by side, so their rates add up.
export class Total {
  constructor(samples) {
    this.samples = samples;
  }

  sum(field) {
    return this.samples.reduce((sum, of) => sum + of[field], 0);
  }

  rate(field) {
    return this.samples.reduce((sum, of) => sum + of[field] * 1000 / Math.max(of.milliseconds, 1), 0);
  }

  // Returns seconds, or null if the histogram is empty. Bucket i ends at 2^i µs.
  percentile(histogram, fraction) {
    const counts = this.samples[0]?.[histogram].map((_, i) => this.samples.reduce((sum, of) => sum + of[histogram][i], 0)) ?? [];
    let rest = fraction * counts.reduce((sum, of) => sum + of, 0);
    for (const [i, inBucket] of counts.entries()) {
      const from = i === 0 ? 0 : 2 ** (i - 1);
      if (inBucket > 0 && rest <= inBucket) return (from + (2 ** i - from) * rest / inBucket) / 1e6;
      rest -= inBucket;
    }
    return null;
  }

  // Returns a percentage, or null without reads.
  hitRate() {
    const reads = this.sum('hits') + this.sum('misses');
    return reads ? this.sum('hits') * 100 / reads : null;
  }

  // A client refills a key after a miss, and the nodes know which of those a larger cache would have kept.
  hitRateAtDoubleSize() {
    if (!this.sum('refills') || this.hitRate() === null) return null;
    return 100 - (100 - this.hitRate()) * (1 - Math.min(this.sum('refills-saved') / this.sum('refills'), 1));
  }
}

const rounded = (number) => Number(number.toPrecision(3));

export const count = (number) => Math.round(number).toLocaleString('en');

export const perSecond = (number) => number < 10 ? String(rounded(Number(number.toFixed(1)))) : count(number);

export const percent = (number) => number === null ? '–' : `${Math.round(number)} %`;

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
