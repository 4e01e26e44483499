"""Draws people's positions and trajectories on a frame."""

import numpy
from kit.drawing import PAPER, font, label
from numpy.typing import NDArray
from PIL import Image, ImageDraw, ImageEnhance, ImageOps

from people.fit.trajectory import Trajectory

WIDTH, CAPTION = 1152, 32
SMOOTHING = 2  # Pillow draws jagged lines, so draw larger and shrink
COLOURS = ["#e6194b", "#2f7de1", "#f58231", "#1fa84f", "#b044e0", "#0fa3a3", "#e03fb4", "#b8960c", "#7a6ff0", "#b5651d",
           "#5d8a00"]

Person = tuple[NDArray[numpy.float64], Trajectory]


def colour(number: int) -> str:
    return COLOURS[(number - 1) % len(COLOURS)]


def tracks(frame: Image.Image, people: dict[int, Person], boxes: dict[int, list[float]], caption: str) -> Image.Image:
    """A person's number is above the box, or at the end of the trajectory if the person is not in the frame."""
    picture = ImageEnhance.Brightness(ImageOps.contain(frame, (WIDTH * SMOOTHING,) * 2)).enhance(0.8)
    draw, scale = ImageDraw.Draw(picture), picture.width / frame.width
    for number, (positions, trajectory) in people.items():
        curve = trajectory.at(numpy.linspace(-trajectory.seconds, 0, 100)) * scale
        draw.line(curve.ravel().tolist(), colour(number), 4 * SMOOTHING, joint="curve")
        for position in positions * scale:
            draw.circle(position.tolist(), 4 * SMOOTHING, colour(number), "white", SMOOTHING)
    for number, (_, trajectory) in people.items():
        corners = [each * scale for each in boxes.get(number, trajectory.coefficients[0])]
        if number in boxes:
            draw.rectangle(corners, outline=colour(number), width=2 * SMOOTHING)
        label(draw, corners[0], corners[1], str(number), colour(number), 18 * SMOOTHING)
    picture = ImageOps.expand(picture.reduce(SMOOTHING), (0, 0, 0, CAPTION), PAPER)
    ImageDraw.Draw(picture).text((8, picture.height - CAPTION / 2), caption, "silver", font(14), anchor="lm")
    return picture
