"""Runs statements through `thalweg sql`.

The command stops at the first failure. The session is then rebuilt in a new process and a new directory,
by repeating the statements that have changed it.
"""

import re
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from answer import TEST_DIR, Answer, Row, cell, materialize

TIMEOUT_SECONDS = 120
TIMED_OUT = f"no answer within {TIMEOUT_SECONDS} s"
# This prints only its header, and needs no job.
SEPARATOR = "\n;SHOW JARS;\n"
SEPARATOR_OUTPUT = "jars\n"
CSV_FIELD = re.compile(r'(?:"((?:[^"]|"")*)"|([^,\n]+))?([,\n])')


def run(binary: Path, options: Mapping[str, str], statements: Sequence[str]) -> list[Answer]:
    """Answers the statements in a new session with the given options."""
    command = [str(binary), "sql", "--output", "csv", *(f"-D{key}={text}" for key, text in options.items())]
    answers: list[Answer] = []
    count = len(statements)
    while pending := statements[len(answers) :][:count]:
        done = [sql for sql, answer in zip(statements, answers) if not answer.error and not is_query(sql)]
        outputs, error = _run_script(command, [*done, *pending])
        if not outputs and len(pending) > 1:
            # A syntax error anywhere keeps the whole script from running.
            count = len(pending) // 2
            continue
        answered = outputs[1 + len(done) :]
        answers += map(_decode, answered)
        # The time limit is for the whole script, so a statement is blamed only if it was the first to run.
        if error is not None and not (error == TIMED_OUT and answered):
            answers.append(Answer(error=error))
            count = len(statements)
    return answers


def is_query(sql: str) -> bool:
    """Returns whether the statement is a query, and so leaves the session as it is."""
    return re.match(r"\s*(\(|SELECT|WITH|VALUES)", sql, re.IGNORECASE) is not None


def _run_script(command: list[str], statements: list[str]) -> tuple[list[str], str | None]:
    """Returns what was printed before each separator, and the error that ended the script."""
    with tempfile.TemporaryDirectory() as folder:
        script = SEPARATOR.join(["", *statements, ""]).replace(TEST_DIR, folder).encode()
        try:
            ended = subprocess.run(
                command, input=script, capture_output=True, cwd=folder, timeout=TIMEOUT_SECONDS, check=False
            )
            output, error = ended.stdout, _error(ended) if ended.returncode else None
        except subprocess.TimeoutExpired as timeout:
            output, error = timeout.stdout or b"", TIMED_OUT
        return output.decode().replace(folder, TEST_DIR).split(SEPARATOR_OUTPUT)[:-1], error


def _error(ended: subprocess.CompletedProcess[bytes]) -> str:
    text = re.sub(r"(?m)^(\[INFO\]|Job ID|\[ERROR\] Could not execute|[ \d]*\|).*", "", ended.stderr.decode())
    return " ".join(re.sub(r"(?i)\s*caused by:", ":", text).split()) or f"exit status {ended.returncode}"


def _decode(output: str) -> Answer:
    header, *rows = list(_csv_rows(output)) or [()]
    is_changelog = header[:1] == ("op",) and all(row[0] in ("+I", "-U", "+U", "-D") for row in rows)
    return materialize(rows) if is_changelog else Answer(tuple(rows))


def _csv_rows(text: str) -> Iterator[Row]:
    """Python's `csv` module cannot tell NULL from a quoted empty string."""
    row = []
    for field in CSV_FIELD.finditer(text):
        quoted, plain, end = field.groups()
        row.append(cell(plain if quoted is None else quoted.replace('""', '"')))
        if end == "\n":
            yield tuple(row)
            row = []
