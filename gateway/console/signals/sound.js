// Plays samples through Web Audio, one signal at a time.
import { levelsOf } from './measure.js';

const [RATE_MIN, RATE_MAX] = [8000, 96_000]; // of a buffer, in every browser
const LOUDNESS = 0.7;
let context = null;
let playing = null;

// Returns the source, which has stop(). A sensor's unit says nothing about loudness, so only `sound` keeps its scale.
export function play(channels, { rate, sound }, onended) {
  context ??= new AudioContext();
  const buffer = context.createBuffer(channels.length, channels[0].length, Math.min(Math.max(rate, RATE_MIN), RATE_MAX));
  const { min, max, mean } = levelsOf(channels);
  const peak = Math.max(max - mean, mean - min);
  const [zero, gain] = sound && peak <= 2 ? [0, 1] : [mean, LOUDNESS / peak];
  channels.forEach((samples, index) => { buffer.getChannelData(index).set(samples.map((each) => (each - zero) * gain || 0)); });
  playing?.stop();
  playing = Object.assign(new AudioBufferSourceNode(context, { buffer, playbackRate: rate / buffer.sampleRate }), { onended });
  playing.connect(context.destination);
  playing.start();
  return playing;
}
