"""The Arrow C stream interface. docs/design/arrow.md explains the design."""
