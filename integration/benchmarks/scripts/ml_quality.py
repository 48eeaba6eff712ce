"""Trains on messy data with Thalweg, scikit-learn and LightGBM, and compares the losses on held-out rows.

Each data set is the same table with one flaw. The script fails if Thalweg's loss is clearly above LightGBM's
for trees, or above scikit-learn's for the other models.
"""

import argparse
import tempfile
from importlib import import_module
from pathlib import Path
from typing import Any

from engines import Engines
from report import print_table

numpy, pandas, lightgbm = map(import_module, ("numpy", "pandas", "lightgbm"))
cluster, ensemble, linear, metrics = (
    import_module(f"sklearn.{name}") for name in ("cluster", "ensemble", "linear_model", "metrics")
)
compose, impute, pipeline, preprocessing = (
    import_module(f"sklearn.{name}") for name in ("compose", "impute", "pipeline", "preprocessing")
)

LOSS_RATIO_MAX = 1.1
CLUSTERS = 8
NUMBERS = ["a", "b", "c"]
FEATURES = [*NUMBERS, "shop"]
FLAWS = [
    "none",
    "missing values",
    "rare categories",
    "many categories",
    "irrelevant categories",
    "unseen categories",
    "outliers",
    "imbalance",
    "constant column",
]
# Each algorithm with its label.
MODELS = [
    ("boosted-trees", "amount"),
    ("boosted-trees", "fraud"),
    ("linear-regression", "amount"),
    ("logistic-regression", "fraud"),
    ("k-means", None),
]


def make_data(flaw: str, rows: int) -> tuple[Any, Any]:
    """Returns the training rows, and as many held-out rows."""
    random, count = numpy.random.default_rng(1), 2 * rows
    shops = 800 if flaw in ("rare categories", "many categories", "irrelevant categories") else 20
    shop = (
        random.zipf(1.3, count) % shops if flaw == "rare categories" else random.integers(shops, size=count)
    )
    effect = random.standard_normal(shops)[shop] * (flaw != "irrelevant categories")
    if flaw == "unseen categories":
        shop[rows::2] += shops
        effect = 5.0 * (shop == 7)
    table = pandas.DataFrame(random.standard_normal((count, len(NUMBERS))), columns=NUMBERS)
    score = table.a + numpy.sin(2 * table.b) + effect
    table["shop"] = [f"shop{number}" for number in shop]
    table["amount"] = score + 0.5 * random.standard_normal(count)
    table["fraud"] = random.logistic(size=count) < score - (6 if flaw == "imbalance" else 1)
    if flaw == "missing values":
        for column in FEATURES:
            table[column] = table[column].mask(random.random(count) < 0.1 + 0.2 * table.fraud)
    elif flaw == "outliers":
        for group in range(5):
            table.loc[group :: rows // 2, "c"] += 1000 * (group + 1)
    elif flaw == "constant column":
        table["c"] = 0.1
    return table[:rows], table[rows:]


def thalweg(engines: Engines, folder: Path, algorithm: str, label: str | None) -> Any:
    """Returns the prediction for each held-out row, or its distance to the nearest center."""
    features = ", ".join(FEATURES if label else NUMBERS)
    option = f"'label' = '{label}'" if label else f"'clusters' = '{CLUSTERS}'"
    output = {"amount": "prediction", "fraud": "probabilities[2]", None: "distance"}[label]
    cost = engines.thalweg(
        f"""CREATE TEMPORARY MODEL m WITH ('algorithm' = '{algorithm}', {option})
        AS SELECT {features}{f", {label}" if label else ""} FROM '{folder}/training.parquet';
        SELECT {output}
        FROM ML_PREDICT((SELECT * FROM '{folder}/held_out.parquet'), MODEL m, DESCRIPTOR({features}))
        ORDER BY id;"""
    )
    return numpy.array(cost.output.splitlines()[1:], dtype=float)


def peers(training: Any, held_out: Any, algorithm: str, label: str | None) -> list[Any]:
    """Returns what `thalweg` does, from scikit-learn and, for trees, from LightGBM."""
    scaled = pipeline.make_pipeline(preprocessing.StandardScaler(), impute.SimpleImputer())
    if label is None:
        means = pipeline.make_pipeline(scaled, cluster.KMeans(CLUSTERS, n_init=10, random_state=0))
        return [means.fit(training[NUMBERS]).transform(held_out[NUMBERS]).min(axis=1)]
    is_regression = label == "amount"

    def predict(model: Any, numbers: Any, shops: Any, **options: object) -> Any:
        columns = compose.make_column_transformer((shops, ["shop"]), (numbers, NUMBERS))
        model.fit(columns.fit_transform(training), training[label], **options)
        rows = columns.transform(held_out)
        return model.predict(rows) if is_regression else model.predict_proba(rows)[:, 1]

    def codes(count_max: int | None) -> Any:
        return preprocessing.OrdinalEncoder(
            handle_unknown="use_encoded_value", unknown_value=numpy.nan, max_categories=count_max
        )

    if algorithm != "boosted-trees":
        model = linear.LinearRegression() if is_regression else linear.LogisticRegression(max_iter=500)
        return [predict(model, scaled, preprocessing.OneHotEncoder(handle_unknown="ignore"))]
    task = "Regressor" if is_regression else "Classifier"
    trees = getattr(ensemble, f"HistGradientBoosting{task}")(categorical_features=[0], early_stopping=False)
    light = getattr(lightgbm, f"LGBM{task}")(n_jobs=1, verbose=-1)
    # scikit-learn refuses more categories than it has bins.
    return [
        predict(trees, "passthrough", codes(trees.max_bins)),
        predict(light, "passthrough", codes(None), categorical_feature=[0]),
    ]


def loss(held_out: Any, label: str | None, outputs: Any) -> float:
    if label == "fraud":
        return float(metrics.log_loss(held_out[label], outputs))
    return float(numpy.mean((outputs - (held_out[label].to_numpy() if label else 0)) ** 2))


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("binary", type=lambda path: Path(path).resolve(), help="an optimised thalweg")
    arguments.add_argument("--rows", type=int, default=20_000)
    args = arguments.parse_args()
    import_module("threadpoolctl").threadpool_limits(1)
    engines, lines, worse = Engines(args.binary, threads=2), [], []
    for flaw in FLAWS:
        training, held_out = make_data(flaw, args.rows)
        with tempfile.TemporaryDirectory() as folder:
            training.to_parquet(f"{folder}/training.parquet")
            held_out.reset_index(names="id").to_parquet(f"{folder}/held_out.parquet")
            for algorithm, label in MODELS:
                own = loss(held_out, label, thalweg(engines, Path(folder), algorithm, label))
                others = [loss(held_out, label, it) for it in peers(training, held_out, algorithm, label)]
                name = f"{algorithm} for {label}" if label else algorithm
                lines.append([flaw, name, f"{own:.4f}", " / ".join(f"{it:.4f}" for it in others)])
                if not own <= LOSS_RATIO_MAX * others[-1]:
                    worse.append(f"{name} ({flaw})")
    print_table(
        f"Losses on messy data of {args.rows:,} rows",
        "The mean squared error, the log loss or the mean squared distance, on as many held-out rows.",
        ["flaw", "model", "Thalweg", "scikit-learn / LightGBM"],
        lines,
    )
    if worse:
        raise SystemExit(f"the loss is above {LOSS_RATIO_MAX} times the peer's: {', '.join(worse)}")


if __name__ == "__main__":
    main()
