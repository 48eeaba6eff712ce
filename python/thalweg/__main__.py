"""The command `thalweg` of the wheel, which is the binary."""

import os
import sys

from thalweg._process import binary


def main() -> None:
    """Replaces this process with the binary."""
    path = binary()
    os.execv(path, [path, *sys.argv[1:]])


if __name__ == "__main__":
    main()
