"""The store as an fsspec file system. The manual is docs/files/fsspec.md."""

from ._system import SluiceFileSystem

__all__ = ["SluiceFileSystem"]
