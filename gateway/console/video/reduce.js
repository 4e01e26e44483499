// Makes a decoded picture smaller before it is converted to RGB, which without a GPU takes longer than a frame lasts.

let samples = new Uint8Array(0);
let queue = Promise.resolve(); // all players share `samples`

async function subsample(frame, step) {
  if (samples.length < frame.allocationSize()) samples = new Uint8Array(frame.allocationSize());
  const bytes = samples;
  const planes = await frame.copyTo(bytes);
  const [width, height] = [frame.visibleRect.width, frame.visibleRect.height].map((each) => 2 * Math.floor(each / step / 2));
  let to = 0;
  for (const [plane, { offset, stride }] of planes.entries()) {
    const [columns, rows] = plane === 0 ? [width, height] : [width / 2, height / 2];
    for (let row = 0; row < rows; row++) {
      for (let from = offset + row * step * stride, end = to + columns; to < end; from += step) bytes[to++] = bytes[from];
    }
  }
  return new VideoFrame(bytes, { format: 'I420', codedWidth: width, codedHeight: height, timestamp: 0, colorSpace: frame.colorSpace.toJSON() });
}

// A new VideoFrame of about `height` rows, which the caller closes; null if there is nothing to gain.
export function reduce(picture, height) {
  const step = picture.format === 'I420' ? Math.min(Math.round(picture.visibleRect.height / height), Math.floor(picture.visibleRect.width / 2)) : 1;
  if (step < 2) return null;
  const result = queue.then(() => subsample(picture, step));
  queue = result.catch(() => {});
  return result;
}
