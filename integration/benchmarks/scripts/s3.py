"""Runs TPC-H on a local disk and on a real MinIO, and compares the CPU time of Thalweg's process."""

import json
import subprocess
from collections import Counter
from pathlib import Path

from engines import Engines, parser, tpch_data
from hdfs import SCAN, table
from measure import Cost, run, typical
from query_runs import cell
from report import Goal, print_table, record
from service import running
from tpch_runs import add_arguments, queries

RATIO_MAX = 1.3


def upload(file: Path, url: str, env: dict[str, str]) -> None:
    login = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "alice:alice-secret"]
    unsigned = ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    run(["curl", "-sSf", "--noproxy", "*", *login, *unsigned, "--upload-file", file, url], env=env)


def requests(engines: Engines, script: str, options: list[str], data: Path) -> Counter[str]:
    """Counts the requests by kind, from the log. A `get` that reaches a file's end is a read of its footer."""
    logging = ["--log-level", "thalweg_object_stores=debug", "--log-format", "json"]
    defined = [f"-D{option}" for option in (f"parallelism.default={engines.threads}", *options)]
    command = [str(engines.binary), "sql", "-f", "/dev/stdin", *logging, *defined]
    log = subprocess.run(command, input=script, capture_output=True, text=True, check=True).stderr
    counts: Counter[str] = Counter()
    for line in log.splitlines():
        if line.startswith("{") and '"kind"' in line:
            entry = json.loads(line)
            fields = entry.get("fields", entry)
            counts[fields["kind"]] += 1
            if fields["kind"] == "get":
                size = (data / Path(fields["path"]).name).stat().st_size
                first, last = map(int, fields["range"].removeprefix("bytes=").split("-"))
                counts["footer"] += last == size - 1
                counts["bytes"] += last + 1 - first
    return counts


def main() -> None:
    arguments = parser(__doc__, rounds=5)
    add_arguments(arguments, scale=1)
    args = arguments.parse_args()
    engines, data = Engines(args.binary, args.threads), (args.data or tpch_data(args.scale)).resolve()
    files = sorted(data.glob("*.parquet"))
    statements = {
        "TPC-H": "".join(query for _, query in queries(args.queries, args.scale)),
        "Scan": SCAN.format("lineitem"),
    }
    rows, ratios = [], {}
    for protocol, settings in (("HTTP", ()), ("HTTPS", ("tls",))):
        with running("minio", *settings) as minio:
            options = [f"s3.endpoint={minio['url']}", "s3.access-key=alice", "s3.secret-key=alice-secret"]
            options += ["s3.path.style.access=true"]
            trust = {}
            if settings:
                options += [f"s3.ca-file={minio['data']}/ca.pem"]
                trust = {"CURL_CA_BUNDLE": f"{minio['data']}/ca.pem"}
            for file in files:
                upload(file, f"{minio['url']}/lake/{file.name}", trust)
            for name, text in statements.items():
                local, remote = (
                    "".join(table(file.stem, f"{folder}/{file.name}", "parquet") for file in files) + text
                    for folder in (data, "s3://lake")
                )
                pairs = [
                    (engines.thalweg(local), engines.thalweg(remote, *options)) for _ in range(args.rounds)
                ]
                costs: list[Cost] = list(map(typical, zip(*pairs)))
                if costs[0].output != costs[1].output:
                    raise SystemExit(f"the answers of {name} differ")
                ratio = ratios[name, protocol] = costs[1].cpu_s / costs[0].cpu_s
                counts = requests(engines, remote, options, data)
                made = [
                    counts["get"],
                    counts["footer"],
                    counts["head"] + counts["list"],
                    counts["bytes"] >> 20,
                ]
                rows.append([f"{name}, {protocol}", *map(cell, costs), f"{ratio:.2f}", *map(str, made)])
    print_table(
        "Reading from S3",
        f"Whole processes with {args.threads} threads, medians of {args.rounds} interleaved rounds. CPU s / wall s "
        f"/ peak MB. MinIO runs on the same cores, and its CPU time is not counted. There are {len(files)} files.",
        ["", "local", "MinIO", "CPU ratio", "GET", "of footers", "HEAD, LIST", "MB"],
        rows,
    )
    worst = max(ratio for (name, _), ratio in ratios.items() if name == "TPC-H")
    goal = f"<= {RATIO_MAX} of a local disk"
    record("s3", [Goal("CPU of TPC-H from MinIO", goal, f"{worst:.2f}", "", worst <= RATIO_MAX)])


if __name__ == "__main__":
    main()
