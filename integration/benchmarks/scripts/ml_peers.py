"""Makes the data of ml.py, or trains on it with another library.

usage: ml_peers.py data FOLDER ROWS | ml_peers.py LIBRARY ALGORITHM FOLDER THREADS

Training prints its CPU seconds, its wall seconds and its loss. The times include reading the Parquet files
and scaling the features, but not the start of Python or of Spark.
"""

import os
import sys
import tempfile
import time
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Any

FEATURES = [f"x{index}" for index in range(20)]
CLUSTERS = 10
K_MEANS_ROUNDS = 20
TREES = 100
TOLERANCE = 1e-6
FILE_ROWS = 500_000
# Thalweg chooses the first centers from a sample of this size, so scikit-learn need not do more.
SAMPLE_ROWS = 5000

# Trains, and returns a function that computes the loss, which is not timed.
Training = Callable[[], Callable[[], float]]


def make_data(folder: Path, rows: int) -> None:
    """Writes correlated features of different scales, and a label that depends on them, partly linearly."""
    numpy, arrow, parquet = map(import_module, ("numpy", "pyarrow", "pyarrow.parquet"))
    random, width = numpy.random.default_rng(1), len(FEATURES)
    mixing = numpy.eye(width) + 0.3 * random.standard_normal((width, width))
    weights, scales = random.standard_normal(width) / 3, 10 ** random.uniform(-1, 3, width)
    for start in range(0, rows, FILE_ROWS):
        values = mixing @ random.standard_normal((width, min(FILE_ROWS, rows - start)))
        scores = weights @ values + values[0] * values[1] / 3 + numpy.sin(values[2])
        labels = (random.logistic(size=len(scores)) < scores).astype("int32")
        table = arrow.table({**dict(zip(FEATURES, (values + 3) * scales[:, None])), "y": labels})
        parquet.write_table(table, folder / f"{start}.parquet", row_group_size=125_000, use_dictionary=False)


def in_memory(library: str, algorithm: str, folder: Path, threads: int) -> Training:
    numpy, arrow, parquet, lightgbm = map(import_module, ("numpy", "pyarrow", "pyarrow.parquet", "lightgbm"))
    cluster, linear, metrics, preprocessing = (
        import_module(f"sklearn.{name}") for name in ("cluster", "linear_model", "metrics", "preprocessing")
    )
    arrow.set_cpu_count(threads)
    import_module("threadpoolctl").threadpool_limits(threads)

    def train() -> Callable[[], float]:
        table = parquet.read_table(folder)
        # K-means wants each row in one piece, and the others take the columns as they are.
        layout = "C" if algorithm == "k-means" else "F"
        features = numpy.empty((len(table), len(FEATURES)), order=layout)
        start = 0
        for batch in table.select(FEATURES).to_batches(max_chunksize=8192):
            features[start : start + len(batch)] = numpy.array(batch.columns).T
            start += len(batch)
        labels = table["y"].to_numpy()
        del table
        if library == "LightGBM":
            options = {"objective": "binary", "num_threads": threads, "verbose": -1}
            trees = lightgbm.train(
                options, lightgbm.Dataset(features, labels), TREES, keep_training_booster=True
            )
            return lambda: float(trees.eval_train()[0][2])
        features = preprocessing.StandardScaler(copy=False).fit_transform(features)
        if algorithm == "k-means":
            centers, _ = cluster.kmeans_plusplus(features[:SAMPLE_ROWS], CLUSTERS, random_state=0)
            means = cluster.KMeans(CLUSTERS, init=centers, max_iter=K_MEANS_ROUNDS, tol=0, copy_x=False)
            means.fit(features)
            return lambda: float(means.inertia_ / len(features))
        model = linear.LogisticRegression(tol=TOLERANCE, max_iter=500).fit(features, labels)
        return lambda: float(metrics.log_loss(labels, model.predict_proba(features)))

    return train


def on_spark(session: Any, algorithm: str, folder: Path) -> Training:
    classification, clustering, feature = (
        import_module(f"pyspark.ml.{name}") for name in ("classification", "clustering", "feature")
    )

    def train() -> Callable[[], float]:
        table = session.read.parquet(str(folder))
        rows = table.count()
        vectors = feature.VectorAssembler(inputCols=FEATURES, outputCol="vector").transform(table)
        if algorithm == "k-means":
            scaler = feature.StandardScaler(inputCol="vector", outputCol="features").fit(vectors)
            means = clustering.KMeans(k=CLUSTERS, maxIter=K_MEANS_ROUNDS, tol=0, initMode="random", seed=0)
            fitted = means.fit(scaler.transform(vectors).select("features"))
            return lambda: float(fitted.summary.trainingCost / rows)
        # This scales the features itself.
        model = classification.LogisticRegression(
            featuresCol="vector", labelCol="y", regParam=1 / rows, tol=TOLERANCE, maxIter=500
        ).fit(vectors)
        return lambda: float(model.summary.objectiveHistory[-1])

    return train


def cpu_s(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(train: Training, pids: list[int]) -> None:
    cpu, wall = sum(map(cpu_s, pids)), time.perf_counter()
    loss = train()
    print(sum(map(cpu_s, pids)) - cpu, time.perf_counter() - wall, loss())


def main() -> None:
    if sys.argv[1] == "data":
        make_data(Path(sys.argv[2]), int(sys.argv[3]))
        return
    library, algorithm, folder, threads = sys.argv[1], sys.argv[2], Path(sys.argv[3]), int(sys.argv[4])
    if library != "Spark":
        measure(in_memory(library, algorithm, folder, threads), [os.getpid()])
        return
    with tempfile.TemporaryDirectory() as scratch:
        settings = {
            "spark.master": f"local[{threads}]",
            "spark.driver.memory": "8g",
            "spark.driver.host": "127.0.0.1",
            "spark.driver.bindAddress": "127.0.0.1",
            "spark.ui.enabled": "false",
            "spark.ui.showConsoleProgress": "false",
            "spark.local.dir": scratch,
            "spark.sql.warehouse.dir": scratch,
        }
        with import_module("pyspark.sql").SparkSession.builder.config(map=settings).getOrCreate() as session:
            session.range(1).count()
            java = session.sparkContext._jvm.ProcessHandle.current().pid()
            measure(on_spark(session, algorithm, folder), [os.getpid(), java])


if __name__ == "__main__":
    main()
