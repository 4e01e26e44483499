"""Compares one animal with the herd's portraits. The graph's cut is the origin, so every read is as of its frame."""

import sluice
from embedder import Embedder, Embedding
from sluice_lambda import Context, Load, Object, on_prefix, resource


class Model(Embedder):
    """Vectors of different models cannot be compared, so each version embeds the portraits for itself."""

    def __init__(self, model: Load) -> None:
        super().__init__(bytes(model.value), model.threads)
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


@on_prefix("dairy/crops/")
def identify(crop: Object, context: Context) -> None:
    model = embedder.get(context)
    seen = model.embed(sluice.decode(crop))
    similarities = {name: float(seen @ portrait) for name, portrait in model.herd(context).items()}
    context.put("dairy/animals/compared/" + crop.key.removeprefix("dairy/crops/"),
                *sluice.encode({"model": model.version, "similarities": similarities}))
