"""Names the animals in a frame. The graph's cut is the origin, so every read is as of that frame."""

import sluice
from embedder import Embedder
from herd import Embedding, match
from sluice_lambda import Context, Load, Object, config, on_prefix, resource

SIMILARITY_MIN = config()["similarity_min"]


class Model(Embedder):
    """Vectors of different models cannot be compared, so each version embeds the portraits for itself."""

    def __init__(self, model: Load) -> None:
        super().__init__(bytes(model.value))
        self.version = model.version
        self.portraits: dict[tuple[str, int], Embedding] = {}

    def herd(self, context: Context) -> dict[str, Embedding]:
        herd = {}
        for row in context.query("dairy/portraits/"):
            if (row.key, row.version) not in self.portraits:
                self.portraits[row.key, row.version] = self.embed(row.data)
            herd[row.key.removeprefix("dairy/portraits/")] = self.portraits[row.key, row.version]
        return herd


@resource("models/embedder.onnx")
def embedder(model: Load) -> Model:
    return Model(model)


@on_prefix("dairy/boxes/")
def identify(event: Object, context: Context) -> None:
    if event.deleted:
        return
    camera, found = event.key.removeprefix("dairy/boxes/"), sluice.decode(event)
    frame = context.get("dairy/frames/" + camera)
    if frame is None:
        raise LookupError(f"{event.key} has no frame")
    picture, model = sluice.decode(frame), embedder.get(context)
    matches = match([model.embed(picture.crop(each["box"])) for each in found], model.herd(context), SIMILARITY_MIN)
    animals = [detection | identity for detection, identity in zip(found, matches, strict=True)]
    context.put("dairy/animals/" + camera, *sluice.encode({"model": model.version, "animals": animals}))
