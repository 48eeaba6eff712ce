"""Writes the data sets that scikit-learn ships, and its answers for them, for the tests of libraries/ml.

usage: sklearn_answers.py, in an environment with integration/benchmarks/scripts/library-requirements.txt

Every fourth row is left out of training, and gives the score. A case has our options, and what our model's
summary must say.
"""

import json
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any

# The environment of the lints does not have these packages.
numpy = import_module("numpy")
cluster, datasets, ensemble, linear, metrics, naive_bayes, preprocessing = (
    import_module(f"sklearn.{name}")
    for name in ("cluster", "datasets", "ensemble", "linear_model", "metrics", "naive_bayes", "preprocessing")
)

FOLDER = Path(__file__).resolve().parents[2] / "libraries" / "ml" / "testdata"
EXACT = {"max_iter": 1_000_000, "tol": 1e-12}

# Our options, scikit-learn's model with the same objective, and whether the model's coefficients are unique.
Case = tuple[dict[str, str], Any, bool]


def regressors(rows: int) -> Iterator[Case]:
    ours = {"algorithm": "linear-regression"}
    yield ours, linear.LinearRegression(), True
    yield ours | {"l2": "30"}, linear.Ridge(30), True
    ours |= {"tolerance": "1e-8"}
    yield ours | {"l1": "500"}, linear.Lasso(500 / rows, **EXACT), True
    yield ours | {"l1": "300", "l2": "100"}, linear.ElasticNet(400 / rows, l1_ratio=0.75, **EXACT), True
    trees = {"algorithm": "boosted-trees", "task": "regression"}
    yield trees, ensemble.HistGradientBoostingRegressor(), False
    smaller = ensemble.HistGradientBoostingRegressor(max_leaf_nodes=6, max_depth=4, l2_regularization=3)
    yield trees | {"max-leaves": "6", "max-depth": "4", "l2": "3"}, smaller, False


def classifiers(name: str) -> Iterator[Case]:
    # Unoptimised tests have no time for many rounds on the ten classes of digits.
    is_small = name != "digits"
    ours = {"algorithm": "logistic-regression", "tolerance": "1e-8" if is_small else "1e-3"}
    yield ours, linear.LogisticRegression(solver="newton-cg", **EXACT), is_small
    if is_small:
        elastic = linear.LogisticRegression(C=0.25, l1_ratio=0.75, solver="saga", random_state=0, **EXACT)
        yield ours | {"l1": "3"}, elastic, True
    yield {"algorithm": "naive-bayes"}, naive_bayes.GaussianNB(), False
    rounds = 20 if is_small else 4
    trees = {"algorithm": "boosted-trees", "task": "classification", "max-iterations": str(rounds)}
    yield trees, ensemble.HistGradientBoostingClassifier(max_iter=rounds), False


def coefficients(model: Any, scaler: Any) -> dict[str, float]:
    """Returns the coefficients in the units of the columns, with the keys of our summary."""
    found = {}
    weights = numpy.atleast_2d(model.coef_) / scaler.scale_
    for index, (row, intercept) in enumerate(zip(weights, numpy.atleast_1d(model.intercept_))):
        score = f"[{index}]" if len(weights) > 1 else ""
        # A constant may be added to the intercepts of all classes.
        if len(weights) == 1:
            found["intercept"] = intercept - row @ scaler.mean_
        found |= {f"coefficient{score}.x{feature}": value for feature, value in enumerate(row)}
    return found


def answers(name: str, features: Any, labels: Any) -> Iterator[dict[str, Any]]:
    is_training = numpy.arange(len(labels)) % 4 != 3
    scaler = preprocessing.StandardScaler().fit(features[is_training])
    known, unknown = scaler.transform(features[is_training]), scaler.transform(features[~is_training])
    known_labels, is_regression = labels[is_training], name == "diabetes"
    for options, model, is_unique in regressors(len(known)) if is_regression else classifiers(name):
        model.fit(known, known_labels)
        summary = coefficients(model, scaler) if is_unique else {}
        if is_unique or options["algorithm"] == "boosted-trees":
            summary["loss"] = (
                metrics.mean_squared_error(known_labels, model.predict(known))
                if is_regression
                else metrics.log_loss(known_labels, model.predict_proba(known))
            )
        score = model.score(unknown, labels[~is_training])
        yield {"data": name, "options": options | {"label": "y"}, "score": score, "summary": summary}
    clusters = 4 if is_regression else len(set(labels))
    loss = cluster.KMeans(clusters, n_init=10, random_state=0).fit(known).inertia_ / len(known)
    options = {"algorithm": "k-means", "clusters": str(clusters)}
    yield {"data": name, "options": options, "summary": {"loss": loss}}


def main() -> None:
    lines = []
    for name in ("iris", "wine", "breast_cancer", "digits", "diabetes"):
        unscaled = {"scaled": False} if name == "diabetes" else {}
        features, labels = getattr(datasets, f"load_{name}")(return_X_y=True, **unscaled)
        numpy.savetxt(FOLDER / f"{name}.csv", numpy.column_stack([features, labels]), "%.10g", ",")
        lines += [json.dumps(answer) + "\n" for answer in answers(name, features, labels)]
    (FOLDER / "sklearn_answers.jsonl").write_text("".join(lines))


if __name__ == "__main__":
    main()
