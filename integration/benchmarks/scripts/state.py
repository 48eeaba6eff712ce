"""Runs a stream with more keys than fit into its process, and checks its answer and peak memory.

The job counts rows by key. Every key comes once, in no order, and then a tenth of them again. It runs with
default settings, with checkpoints, and with the `lsm` backend. A last job measures the rate of new keys with
`lsm`, and has each key only once. 60 M keys take about 5 GB in TMPDIR.
"""

from pathlib import Path

from engines import Engines, parser
from measure import Cost, typical
from report import Goal, print_table, record

# Scatters the keys. It is prime, so `id * STRIDE % keys` visits every key once.
STRIDE = 2_654_435_761
# What two runs of the same job differ by.
NOISE = 1.05
NEW_KEYS_PER_S_MIN = 1e6


def count(engines: Engines, keys: int, repeated: int, *options: str) -> Cost:
    """Runs the job, and exits if its answer is wrong."""
    rows = keys + repeated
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
    arguments = parser(__doc__, rounds=1)
    arguments.add_argument("--keys", type=int, default=60_000_000)
    arguments.add_argument("--memory-mb", type=int, default=1024)
    arguments.add_argument("--baseline", type=Path, help="another thalweg, to run `lsm` with")
    args = arguments.parse_args()
    own = Engines(args.binary, args.threads)
    memory = f"taskmanager.memory.process.size={args.memory_mb}m"
    lsm = f"`lsm` of {args.baseline.name}" if args.baseline else "`lsm`"
    tenth, on_disk = args.keys // 10, "state.backend.type=lsm"
    jobs = {
        "default settings": (own, tenth, []),
        "checkpoints every 5 s": (own, tenth, ["execution.checkpointing.interval=5s"]),
        lsm: (Engines(args.baseline or args.binary, args.threads), tenth, [on_disk]),
        "`lsm`, no key again": (own, 0, [on_disk]),
    }
    rounds = [
        {
            name: count(engines, args.keys, repeated, memory, *options)
            for name, (engines, repeated, options) in jobs.items()
        }
        for _ in range(args.rounds)
    ]
    costs = {name: typical([one[name] for one in rounds]) for name in jobs}
    what = f"{args.keys / 1e6:g} M keys in {args.memory_mb} MB"
    print_table(
        what,
        f"`COUNT(*)` by key as a stream in one process, at parallelism {args.threads}. Every key comes once, "
        f"in no order, and then a tenth of them again. Medians of {args.rounds} interleaved rounds.",
        ["", "CPU s", "wall s", "peak MB"],
        ([name, f"{c.cpu_s:.1f}", f"{c.wall_s:.1f}", f"{c.peak_mb:.0f}"] for name, c in costs.items()),
    )
    default, with_checkpoints, other, only_new = costs.values()
    peak_mb = max(default.peak_mb, with_checkpoints.peak_mb)
    peak = Goal(
        what=f"{what}, peak",
        goal=f"< {args.memory_mb} MB",
        measured=f"{peak_mb:.0f} MB",
        peer=f"{lsm} {other.peak_mb:.0f} MB",
        is_met=peak_mb < args.memory_mb,
    )
    cpu = Goal(
        what=f"{what}, CPU",
        goal="no slower than `lsm`",
        measured=f"{default.cpu_s:.1f} s",
        peer=f"{lsm} {other.cpu_s:.1f} s",
        is_met=default.cpu_s <= NOISE * other.cpu_s,
    )
    per_s, per_cpu_s = args.keys / only_new.wall_s, args.keys / only_new.cpu_s
    rate = Goal(
        what=f"{what}, new keys with `lsm`",
        goal=f">= {NEW_KEYS_PER_S_MIN / 1e6:g} M a second",
        measured=f"{per_s / 1e6:.2f} M a second, {per_cpu_s / 1e6:.2f} M a CPU-second",
        peer="",
        is_met=per_s >= NEW_KEYS_PER_S_MIN,
    )
    print(f"\nNew keys with `lsm`: {rate.measured}.")
    record("state", [peak, cpu, rate])


if __name__ == "__main__":
    main()
