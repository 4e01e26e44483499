"""The store as an fsspec file system. The manual is docs/guides/files/fsspec.md."""

from ._system import SluiceFileSystem

__all__ = ["SluiceFileSystem"]
