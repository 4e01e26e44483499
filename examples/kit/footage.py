"""Reads a folder of pictures, or a video."""

import itertools
from collections.abc import Iterator
from pathlib import Path

import cv2
from PIL import Image, ImageOps

LONGEST_SIDE = 1600


def pictures_in(folder: Path) -> list[Path]:
    suffixes = {suffix for suffix, name in Image.registered_extensions().items() if name in Image.OPEN}
    found = sorted(path for path in folder.iterdir() if path.suffix.lower() in suffixes and not path.name.startswith("."))
    if not found:
        raise ValueError(f"{folder} has no pictures")
    return found


def read_picture(path: Path) -> Image.Image:
    try:
        return ImageOps.exif_transpose(Image.open(path)).convert("RGB")
    except OSError as error:
        raise ValueError(f"cannot read the picture {path}: {error}") from error


def read_folder(path: Path, every: float) -> Iterator[tuple[float, Image.Image]]:
    for index, each in enumerate(pictures_in(path)):
        yield index * every, read_picture(each)


def read_video(path: Path, every: float) -> Iterator[tuple[float, Image.Image]]:
    video = cv2.VideoCapture(str(path.resolve(strict=True)))
    due = 0.0
    while video.grab():
        seconds = video.get(cv2.CAP_PROP_POS_MSEC) / 1000
        if seconds >= due - 0.001:
            due = max(due + every, seconds)
            yield seconds, Image.fromarray(cv2.cvtColor(video.retrieve()[1], cv2.COLOR_BGR2RGB))
    if not due:
        raise ValueError(f"{path} is neither a folder of pictures nor a video that OpenCV can read")


def read(path: Path, every: float, count: int) -> list[tuple[float, Image.Image]]:
    """Up to `count` frames, `every` seconds apart, each with its time in seconds. Pictures are in order of name."""
    source = read_folder(path, every) if path.is_dir() else read_video(path, every)
    frames = []
    for seconds, picture in itertools.islice(source, count + 1):
        picture.thumbnail((LONGEST_SIDE, LONGEST_SIDE))
        frames.append((seconds, picture))
    if len(frames) > count:
        print(f"Using the first {count} frames of {path}; --frames takes more")
    return frames[:count]
