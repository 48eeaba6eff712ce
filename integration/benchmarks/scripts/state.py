"""Runs a stream with more keys than fit into its process, and checks its answer.

The job counts rows by key. Every key comes once, in no order, and then a tenth of them again. It runs with
default settings, with checkpoints, and with the `lsm` backend.
"""

from statistics import geometric_mean

from engines import Engines, parser
from measure import Cost, typical
from report import Row, compared, figure, print_table, record

# Scatters the keys. It is prime, so `id * STRIDE % keys` visits every key once.
STRIDE = 2_654_435_761


def count(engines: Engines, keys: int, *options: str) -> Cost:
    """Runs the job, and exits if its answer is wrong."""
    rows = keys + keys // 10
    cost = engines.thalweg(
        f"""
        CREATE TABLE numbers (id BIGINT) WITH ('connector' = 'datagen', 'number-of-rows' = '{rows}',
          'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '{rows - 1}');
        SELECT COUNT(*), SUM(n), SUM(k) FROM (
          SELECT k, COUNT(*) AS n
          FROM (SELECT CAST(MOD(id * {STRIDE}, {keys}) AS BIGINT) AS k FROM numbers) GROUP BY k);
        """,
        "execution.runtime-mode=STREAMING",
        *options,
    )
    answer, expected = cost.output.splitlines()[-1], f"{keys},{rows},{keys * (keys - 1) // 2}"
    if answer != expected:
        raise SystemExit(f"with {options}, the answer is {answer} instead of {expected}")
    return cost


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    arguments.add_argument("--keys", type=int, default=20_000_000)
    arguments.add_argument("--memory-mb", type=int, default=512)
    args = arguments.parse_args()
    engines = Engines(args.binary, args.threads)
    memory = f"taskmanager.memory.process.size={args.memory_mb}m"
    jobs = {
        "default settings": [],
        "checkpoints every 5 s": ["execution.checkpointing.interval=5s"],
        "`lsm`": ["state.backend.type=lsm"],
    }
    rounds = [
        {name: count(engines, args.keys, memory, *options) for name, options in jobs.items()}
        for _ in range(args.rounds)
    ]
    costs = {name: typical([one[name] for one in rounds]) for name in jobs}
    what = f"Count of {args.keys / 1e6:g} M keys in {args.memory_mb} MB"
    print_table(
        what,
        f"`COUNT(*)` by key as a stream in one process, at parallelism {args.threads}. Every key comes once, "
        f"in no order, and then a tenth of them again. Medians of {args.rounds} interleaved rounds.",
        ["", "CPU s", "wall s", "peak MB"],
        ([name, f"{c.cpu_s:.1f}", f"{c.wall_s:.1f}", f"{c.peak_mb:.0f}"] for name, c in costs.items()),
    )
    default, checkpointed, lsm = costs.values()
    cpu = {"default": (default.cpu_s, lsm.cpu_s), "checkpoints": (checkpointed.cpu_s, lsm.cpu_s)}
    rows = [
        compared(f"{what}, mean", "Backend `lsm`", cpu, combine=geometric_mean),
        Row("The same, peak memory", figure(max(default.peak_mb, checkpointed.peak_mb), "MB")),
    ]
    record("state", args.binary, rows)


if __name__ == "__main__":
    main()
