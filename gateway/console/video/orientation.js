// Turns a decoded picture upright. The label video-orientation has the numbers of Exif.

const MATRICES = [[1, 0, 0, 1], [-1, 0, 0, 1], [-1, 0, 0, -1], [1, 0, 0, -1], [0, 1, 1, 0], [0, 1, -1, 0], [0, -1, -1, 0], [0, -1, 1, 0]];

export const matrixOf = (orientation) => MATRICES[orientation - 1] ?? MATRICES[0];

export const uprightSize = ({ width, height }, orientation) => (matrixOf(orientation)[0] ? { width, height } : { width: height, height: width });

// The canvas has the upright size.
export function drawUpright(canvas, picture, { width, height }, orientation) {
  const pen = canvas.getContext('2d', { alpha: false });
  pen.setTransform(...matrixOf(orientation), canvas.width / 2, canvas.height / 2);
  pen.drawImage(picture, -width / 2, -height / 2, width, height);
  pen.resetTransform();
}
