"""Runs scikit-learn's exports through `ML_PREDICT`, and compares the results with scikit-learn's own.

The environment variable THALWEG names the binary.
"""

import importlib.util
import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

import numpy as np
import pandas as pd
from skl2onnx import to_onnx
from skl2onnx.common.data_types import FloatTensorType
from sklearn.compose import ColumnTransformer
from sklearn.datasets import load_iris
from sklearn.ensemble import RandomForestClassifier
from sklearn.linear_model import LinearRegression, LogisticRegression
from sklearn.pipeline import make_pipeline
from sklearn.preprocessing import OneHotEncoder, StandardScaler

LIBRARY = next(Path(importlib.util.find_spec("onnxruntime").origin).parent.glob("capi/libonnxruntime.so*"))
IRIS = load_iris()
X = IRIS.data.astype(np.float32)
SPECIES = IRIS.target_names[IRIS.target]
FOUR = "a FLOAT, b FLOAT, c FLOAT, d FLOAT"


class OnnxTest(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        frame = pd.DataFrame(X, columns=list("abcd")).assign(species=SPECIES)
        frame.to_csv(self.folder / "iris.csv", index_label="id")

    def export(self, model, example=X[:1], **options):
        (self.folder / "next").write_bytes(to_onnx(model, example, **options).SerializeToString())
        (self.folder / "next").rename(self.folder / "m.onnx")

    def start(self, inputs, outputs, query):
        script = f"""CREATE VIEW iris AS SELECT * FROM 'iris.csv';
            CREATE MODEL m INPUT ({inputs}) OUTPUT ({outputs})
            WITH ('provider' = 'onnx', 'path' = 'm.onnx', 'refresh-interval' = '50 ms'); {query}"""
        return subprocess.Popen(
            ["timeout", "60", os.environ["THALWEG"], "sql", "-o", "json", "-e", script],
            cwd=self.folder,
            env={**os.environ, "ORT_DYLIB_PATH": str(LIBRARY)},
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def run_query(self, inputs, outputs, table="TABLE iris", arguments="a, b, c, d"):
        query = f"SELECT * FROM ML_PREDICT({table}, MODEL m, DESCRIPTOR({arguments})) ORDER BY id"
        process = self.start(inputs, outputs, query)
        return *process.communicate(), process.returncode

    def predict(self, *arguments):
        stdout, stderr, code = self.run_query(*arguments)
        self.assertEqual(code, 0, stderr)
        return pd.DataFrame(json.loads(line) for line in stdout.splitlines())

    def test_a_default_export_gives_its_maps_as_a_map_or_an_array(self):
        model = LogisticRegression(max_iter=500).fit(X, SPECIES)
        self.export(model)
        rows = self.predict(FOUR, "label STRING, p MAP<STRING, DOUBLE>")
        self.assertEqual(list(rows.label), list(model.predict(X)))
        np.testing.assert_allclose(
            pd.DataFrame(list(rows.p))[model.classes_], model.predict_proba(X), atol=1e-5
        )
        self.export(model.fit(X, IRIS.target))
        rows = self.predict(FOUR, "output_probability ARRAY<FLOAT>")
        np.testing.assert_allclose(list(rows.output_probability), model.predict_proba(X), atol=1e-5)

    def test_a_forest_takes_an_array_and_null_gives_null(self):
        model = RandomForestClassifier(10, random_state=0).fit(X, IRIS.target)
        self.export(model, options={"zipmap": False})
        table = "(SELECT id, CASE WHEN id % 3 > 0 THEN ARRAY[a, b, c, d] END AS x FROM iris)"
        rows = self.predict("x ARRAY<FLOAT>", "label INT, p ARRAY<DOUBLE>", table, "x")
        has_input = (rows.id % 3 > 0).to_numpy()
        self.assertEqual(list(rows.label.notna()), list(has_input))
        self.assertEqual(list(rows.label[has_input]), list(model.predict(X[has_input])))
        np.testing.assert_allclose(list(rows.p[has_input]), model.predict_proba(X[has_input]), atol=1e-5)

    def test_a_pipeline_takes_strings_and_numbers_by_name(self):
        frame = pd.DataFrame({"a": X[:, 0], "species": SPECIES})
        columns = ColumnTransformer([("a", StandardScaler(), ["a"]), ("s", OneHotEncoder(), ["species"])])
        model = make_pipeline(columns, LinearRegression()).fit(frame, X[:, 3])
        self.export(model, frame[:1])
        rows = self.predict("species STRING, a DOUBLE", "y DOUBLE", "TABLE iris", "species, a")
        np.testing.assert_allclose(rows.y, model.predict(frame), atol=1e-4)
        _, stderr, _ = self.run_query("species STRING, x DOUBLE", "y DOUBLE", "TABLE iris", "species, a")
        self.assertIn("INPUT has `species` in another place than the file", stderr)

    def test_an_export_for_one_row_is_run_for_each(self):
        model = LinearRegression().fit(X, X[:, :2] * 2)
        self.export(model, None, initial_types=[("x", FloatTensorType([1, 4]))])
        np.testing.assert_allclose(list(self.predict(FOUR, "y ARRAY<FLOAT>").y), model.predict(X), atol=1e-4)

    def test_a_file_that_does_not_fit_is_one_error(self):
        self.export(LogisticRegression(max_iter=500).fit(X, SPECIES))
        ragged = "(SELECT id, IF(id = 70, ARRAY[a], ARRAY[a, b, c, d]) AS x FROM iris)"
        for arguments, reason in [
            (("a FLOAT", "y STRING", "TABLE iris", "a"), "takes 4 values for each row, but INPUT gives it 1"),
            (("s STRING", "y STRING", "TABLE iris", "species"), "column `s` is STRING, but the file's input"),
            (("x ARRAY<FLOAT>", "y STRING", ragged, "x"), "has arrays of 4 and of 1 elements"),
            ((FOUR, "y DOUBLE"), "the file's output `output_label` is STRING"),
            ((FOUR, "y STRING, p FLOAT"), "is MAP<STRING, FLOAT>"),
            ((FOUR, "x STRING, y STRING, z STRING"), "OUTPUT has 3 columns"),
            ((FOUR, "output_probability STRING, p ARRAY<FLOAT>"), "in another place than the file"),
        ]:
            _, stderr, code = self.run_query(*arguments)
            self.assertEqual((code, stderr.count(reason)), (1, 1), stderr)
        (self.folder / "m.onnx").write_bytes((self.folder / "m.onnx").read_bytes()[:100])
        _, stderr, code = self.run_query(FOUR, "y STRING")
        self.assertEqual((code, stderr.lower().count("protobuf parsing failed")), (1, 1), stderr)

    def test_a_stream_loads_a_replaced_file(self):
        x = np.array([[1], [2]], np.float32)
        self.export(LinearRegression().fit(x, [2, 4]), x)
        query = """CREATE TABLE ticks (n INT, x AS 10) WITH ('connector' = 'datagen', 'rows-per-second' = '20');
            SELECT ROUND(y) AS y FROM ML_PREDICT(TABLE ticks, MODEL m, DESCRIPTOR(x))"""
        with self.start("x FLOAT", "y DOUBLE", query) as process:
            self.addCleanup(process.terminate)
            predictions = (json.loads(line)["y"] for line in process.stdout)
            self.assertEqual(next(predictions), 20)
            self.export(LinearRegression().fit(x, [3, 6]), x)
            self.assertIn(30, predictions)
            process.terminate()


if __name__ == "__main__":
    unittest.main()
