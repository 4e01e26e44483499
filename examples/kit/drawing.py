"""Text on pictures."""

import functools

from PIL import ImageDraw, ImageFont

PAPER = "#1c1f24"


@functools.cache
def font(size: int) -> ImageFont.FreeTypeFont:
    return ImageFont.truetype("DejaVuSans.ttf", size)


def label(draw: ImageDraw.ImageDraw, x: float, y: float, text: str, colour: str, size: int = 15) -> None:
    """White text on a coloured tag whose lower left corner is at x, y, or as near to it as the picture allows."""
    _, _, width, height = draw.textbbox((0, 0), text, font(size))
    margin = size // 5
    width, height = width + 2 * margin, height + 2 * margin
    x, y = max(0, min(x, draw.im.size[0] - width)), max(0, y - height)
    draw.rectangle((x, y, x + width, y + height), colour)
    draw.text((x + margin, y + margin - 1), text, "white", font(size))
