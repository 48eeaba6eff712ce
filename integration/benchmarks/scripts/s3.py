"""Runs TPC-H on a local disk and on a real MinIO, and compares the CPU time of Thalweg's process."""

from pathlib import Path

from engines import Engines, parser, tpch_data
from hdfs import LOCAL, SCAN, compare, table
from measure import Cost, run
from query_runs import print_costs
from report import compared, record
from service import running
from tpch_runs import add_arguments, queries


def upload(file: Path, url: str, env: dict[str, str]) -> None:
    login = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "alice:alice-secret"]
    unsigned = ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
    run(["curl", "-sSf", "--noproxy", "*", *login, *unsigned, "--upload-file", file, url], env=env)


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    add_arguments(arguments, scale=1)
    args = arguments.parse_args()
    engines, data = Engines(args.binary, args.threads), (args.data or tpch_data(args.scale)).resolve()
    files = sorted(data.glob("*.parquet"))
    statements = {
        "TPC-H": "".join(query for _, query in queries(args.queries, args.scale)),
        "Scan": SCAN.format("lineitem"),
    }
    results: dict[str, dict[str, list[Cost]]] = {name: {} for name in statements}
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
                scripts = [
                    "".join(table(file.stem, f"{folder}/{file.name}", "parquet") for file in files) + text
                    for folder in ("s3://lake", data)
                ]
                results[name][protocol] = compare(engines, scripts, args.rounds, *options)
    rows = []
    for name, costs in results.items():
        work = f"{name} from MinIO, by HTTP and HTTPS"
        rows.append(compared(work, LOCAL, print_costs(work, args, [LOCAL], costs)))
    record("s3", args.binary, rows)


if __name__ == "__main__":
    main()
