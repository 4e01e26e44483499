"""Draws frames with their decisions, three in a row."""

from typing import Any

from kit.drawing import PAPER, font, label
from PIL import Image, ImageDraw, ImageOps

WIDTH, CAPTION, GAP, COLUMNS = 640, 32, 8, 3
MILK, HOLD, UNKNOWN = "#1565c0", "#c62828", "#555b63"


def verdict(animal: dict[str, Any]) -> str:
    return animal["action"] + (f", {animal['reason']}" if animal["reason"] else "")


def colour(animal: dict[str, Any]) -> str:
    return UNKNOWN if animal["name"] is None else HOLD if animal["reason"] else MILK


def annotate(frame: Image.Image, animals: list[dict[str, Any]]) -> Image.Image:
    picture = ImageOps.contain(frame, (WIDTH, WIDTH))
    draw, scale = ImageDraw.Draw(picture), picture.width / frame.width
    for animal in animals:
        draw.rectangle([each * scale for each in animal["box"]], outline=colour(animal), width=3)
    for animal in sorted(animals, key=lambda each: each["name"] is not None):
        text = f"{animal['name']} ({animal['similarity']:.2f}): {verdict(animal)}" if animal["name"] else "unknown: hold"
        label(draw, animal["box"][0] * scale, animal["box"][1] * scale, text, colour(animal))
    return picture


def sheet(panels: list[tuple[str, Image.Image]], footnote: str) -> Image.Image:
    columns, rows = min(COLUMNS, len(panels)), -(-len(panels) // COLUMNS)
    height = CAPTION + max(picture.height for _, picture in panels)
    result = Image.new("RGB", (columns * (WIDTH + GAP) + GAP, rows * height + CAPTION), PAPER)
    draw = ImageDraw.Draw(result)
    for index, (caption, picture) in enumerate(panels):
        x, y = GAP + index % COLUMNS * (WIDTH + GAP), index // COLUMNS * height
        draw.text((x, y + CAPTION / 2), caption, "white", font(17), anchor="lm")
        result.paste(picture, (x, y + CAPTION))
    draw.text((GAP, result.height - CAPTION / 2), footnote, "silver", font(14), anchor="lm")
    return result
