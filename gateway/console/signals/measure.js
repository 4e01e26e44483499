// Levels, outlines and spectra of samples. NaN stands for a missing sample.

const WINDOW_MAX = 32768;
const WINDOWS_MAX = 16;

// {min, max, mean, rms, count} of the samples that exist in some channels.
export function levelsOf(channels) {
  let [min, max, sum, squares, count] = [Infinity, -Infinity, 0, 0, 0];
  for (const samples of channels) {
    for (let index = 0; index < samples.length; index++) {
      const sample = samples[index];
      if (Number.isNaN(sample)) continue;
      if (sample < min) min = sample;
      if (sample > max) max = sample;
      sum += sample;
      squares += sample * sample;
      count++;
    }
  }
  return { min: count > 0 ? min : NaN, max: count > 0 ? max : NaN, mean: min === max ? min : sum / count, rms: Math.sqrt(squares / count), count };
}

// Points {x, y} of the lowest and the highest sample in each of some columns, so that no peak is lost. `place(index)` gives x.
export function outline(samples, columns, place) {
  const points = [];
  const width = Math.ceil(samples.length / Math.max(columns, 1));
  for (let start = 0; start < samples.length; start += width) {
    let [low, high] = [start, start];
    for (let index = start + 1; index < Math.min(start + width, samples.length); index++) {
      if (samples[index] < samples[low] || Number.isNaN(samples[low])) low = index;
      if (samples[index] > samples[high] || Number.isNaN(samples[high])) high = index;
    }
    for (const index of low === high ? [low] : [Math.min(low, high), Math.max(low, high)]) points.push({ x: place(index), y: samples[index] });
  }
  return points;
}

// The radix-2 Fourier transform, in place. A browser's AnalyserNode takes only sound that is playing.
function transform(real, imaginary) {
  const size = real.length;
  for (let index = 1, mirror = 0; index < size; index++) {
    let bit = size >> 1;
    for (; mirror & bit; bit >>= 1) mirror ^= bit;
    mirror ^= bit;
    if (index < mirror) [real[index], real[mirror]] = [real[mirror], real[index]];
  }
  for (let half = 1; half < size; half *= 2) {
    for (let offset = 0; offset < half; offset++) {
      const cos = Math.cos(Math.PI * offset / half);
      const sin = -Math.sin(Math.PI * offset / half);
      for (let a = offset, b = a + half; a < size; a += 2 * half, b += 2 * half) {
        const re = real[b] * cos - imaginary[b] * sin;
        const im = real[b] * sin + imaginary[b] * cos;
        real[b] = real[a] - re;
        imaginary[b] = imaginary[a] - im;
        real[a] += re;
        imaginary[a] += im;
      }
    }
  }
}

// Welch's method with a Hann window, without the mean, and scaled so that a sine wave shows its amplitude. Bin i has
// i / size cycles a sample. `length` is that of a window, and `sampled` says that the windows leave out parts of the signal.
export function spectrumOf(samples) {
  const length = Math.min(samples.length, WINDOW_MAX);
  const size = Math.min(2 ** Math.ceil(Math.log2(4 * length)), 2 * WINDOW_MAX); // padding keeps the height of a peak between two bins
  const windows = Math.min(Math.ceil(2 * (samples.length - length) / length) + 1, WINDOWS_MAX);
  const hann = Float64Array.from({ length }, (_, index) => 1 - Math.cos(2 * Math.PI * (index + 0.5) / length));
  const power = new Float64Array(size / 2 + 1);
  for (let number = 0; number < windows; number++) {
    const part = samples.subarray(Math.round(number * (samples.length - length) / Math.max(windows - 1, 1))).subarray(0, length);
    const { mean } = levelsOf([part]);
    const [real, imaginary] = [new Float64Array(size), new Float64Array(size)];
    for (let index = 0; index < length; index++) real[index] = (part[index] - mean) * hann[index] || 0;
    transform(real, imaginary);
    for (let bin = 0; bin < power.length; bin++) power[bin] += real[bin] ** 2 + imaginary[bin] ** 2;
  }
  const amplitudes = power.map((each, bin) => (bin % (size / 2) === 0 ? 1 : 2) * Math.sqrt(each / windows) / length);
  return { amplitudes, size, length, sampled: windows * length < samples.length };
}

// {bin, amplitude} of the highest peak between two bins, from a parabola through its neighbors. Null for a constant.
export function peakOf(amplitudes, from, to) {
  let top = from;
  for (let bin = from; bin < to; bin++) if (amplitudes[bin] > amplitudes[top]) top = bin;
  if (!(amplitudes[top] > 0)) return null;
  const [a, b, c] = [top - 1, top, top + 1].map((bin) => Math.log(amplitudes[bin]));
  const shift = (a - c) / (2 * (a - 2 * b + c));
  return Math.abs(shift) <= 0.5 ? { bin: top + shift, amplitude: Math.exp(b - (a - c) * shift / 4) } : { bin: top, amplitude: amplitudes[top] };
}
