"""A module whose import fails."""

f = absent  # type: ignore[name-defined]  # noqa: F821
