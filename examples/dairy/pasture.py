"""The demo's own pictures, made from photographs in two Debian packages. README.md has the credits.

There is only one photograph of each animal, so a frame shows the photograph of its portrait again: moved, scaled,
mirrored, and in other light."""

import io
import re
from dataclasses import dataclass
from pathlib import Path

from PIL import Image, ImageEnhance, ImageOps

STAMPS = Path("/usr/share/tuxpaint/stamps/animals/mammals/bovines")
FARM_ANIMALS = Path("/usr/share/gcompris-qt/rcc/explore_farm_animals.rcc")
CREDITS = "Photographs: GCompris (GPL 3) and Tux Paint (GPL 2 or later)."
SIZE = 640, 480
CUT_OUTS = {"Rosa": "cow.png", "Alma": "cow_white.png", "Dora": "zebu.png", "stranger": "bull.png"}
BERTA_BOX = 140, 180, 585, 438


@dataclass
class Scene:
    """Each cut-out has the x and y of its feet, and a scale. Without cut-outs, the scene is the photograph of Berta."""

    cut_outs: dict[str, tuple[int, int, float]]
    brightness: float = 1
    mirrored: bool = False


SCENES = [
    Scene({}, brightness=0.8, mirrored=True),
    Scene({"Rosa": (170, 400, 1.4), "Alma": (480, 440, 1.0)}),
    Scene({"Dora": (150, 330, 1.1), "Rosa": (460, 430, 1.5)}, brightness=1.1, mirrored=True),
    Scene({"Rosa": (180, 440, 1.5), "stranger": (490, 400, 1.1)}, brightness=0.9),
    Scene({"Alma": (90, 430, 0.9), "Rosa": (300, 290, 0.9), "Dora": (490, 450, 1.3)}, mirrored=True),
    Scene({}, brightness=1.15),
]


def holsteins() -> Image.Image:
    """The second WebP file in a Qt resource archive."""
    data = FARM_ANIMALS.read_bytes()
    header = list(re.finditer(rb"RIFF(....)WEBP", data, re.DOTALL))[1]
    end = header.end(1) + int.from_bytes(header[1], "little")
    return Image.open(io.BytesIO(data[header.start():end])).convert("RGB").resize(SIZE)


def empty_pasture() -> Image.Image:
    """Covers the Holsteins with the grass at the left edge of their photograph."""
    picture = holsteins()
    grass = picture.crop((0, 106, 140, SIZE[1])).resize((SIZE[0] // 2, SIZE[1] - 106))
    picture.paste(grass, (0, 106))
    picture.paste(ImageOps.mirror(grass), (SIZE[0] // 2, 106))
    return picture


def frame(scene: Scene) -> Image.Image:
    picture = empty_pasture() if scene.cut_outs else holsteins()
    for name, (x, y, scale) in scene.cut_outs.items():
        animal = ImageOps.scale(Image.open(STAMPS / CUT_OUTS[name]).convert("RGBA"), scale)
        picture.paste(animal, (x - animal.width // 2, y - animal.height), animal)
    picture = ImageEnhance.Brightness(picture).enhance(scene.brightness)
    return ImageOps.mirror(picture) if scene.mirrored else picture


def portraits() -> dict[str, Image.Image]:
    found = {}
    for name in "Rosa", "Alma", "Dora":
        animal = Image.open(STAMPS / CUT_OUTS[name]).convert("RGBA")
        found[name] = empty_pasture().crop((40, 200, 40 + animal.width, 200 + animal.height))
        found[name].paste(animal, mask=animal)
    return found | {"Berta": holsteins().crop(BERTA_BOX)}
