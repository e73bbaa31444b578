"""Formats the sizes in text for people."""

_UNITS = ("B", "KiB", "MiB", "GiB", "TiB")


def format_binary_size(count: int) -> str:
    """Format a number of bytes, for example 1536 as `1.5 KiB`. Values of 10 or more have no decimals."""
    value, unit = float(count), 0
    while value >= 1024 and unit < len(_UNITS) - 1:
        value, unit = value / 1024, unit + 1
    digits = 0 if unit == 0 or value >= 10 else 1
    return f"{value:.{digits}f} {_UNITS[unit]}"
