"""The wheel is complete, and the examples run as they are written."""

import re
import subprocess
import sys
from importlib import metadata
from pathlib import Path

import pytest
from rig import ROOT

import thalweg


def output(*command: str | Path, folder: Path) -> str:
    return subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE, text=True).stdout


def test_the_wheel_has_its_types_and_the_command(tmp_path: Path) -> None:
    package = Path(thalweg.__file__).parent
    assert package.is_relative_to(sys.prefix) and (package / "py.typed").exists()
    version = output(Path(sys.executable).with_name("thalweg"), "--version", folder=tmp_path)
    assert version.split()[1] == metadata.version("thalweg")


def test_the_example(tmp_path: Path) -> None:
    printed = output(sys.executable, ROOT / "examples/top_customers.py", folder=tmp_path)
    assert printed.split() == ["domain", "total", "0", "example.com", "42", "1", "example.org", "20"]


@pytest.mark.parametrize("page", ["python.md", "table-api.md"])
def test_the_examples_of_a_page(page: str, address: str, tmp_path: Path) -> None:
    blocks = re.findall(r"(?ms)^```python\n(.*?)^```", (ROOT / "docs/programs" / page).read_text())
    assert blocks
    script = "\n".join(blocks).replace("localhost:8081", address).replace("/tmp/", f"{tmp_path}/")
    output(sys.executable, "-c", script, folder=tmp_path)
