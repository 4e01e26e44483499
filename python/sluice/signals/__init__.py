"""Blocks of samples: WAV files, rates, and joining blocks. The guide is docs/guides/signals.md."""
