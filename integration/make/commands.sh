# The commands of the table in suites.sh. Sourced by run.sh, in the environment that the Makefile exports.
# shellcheck shell=bash

cargo=$PWD/integration/make/cargo.sh
python_tools=$THALWEG_CACHE/python-tools/bin
airflow_tools=$THALWEG_CACHE/airflow/bin
web_tools=$THALWEG_CACHE/web-tools/node_modules/.bin
thalweg=$CARGO_TARGET_DIR/$PROFILE_DIR/thalweg

# `--workspace` everywhere: one set of features, hence one build of each dependency.
in_workspace() { "$cargo" "$1" --workspace --locked "${@:2}"; }

# A feature of integration/Cargo.toml. Each suite compiles only the drivers that it needs.
features=drivers
all_drivers() { features=drivers,all-drivers "$@"; }
# As a member, `thalweg-mongodb` would add aws-lc to rustls even if it is not built.
no_features=(--no-default-features --exclude thalweg-mongodb)
test_without_drivers() { in_workspace test "${no_features[@]}" "$@"; }
test_with_drivers() { test_without_drivers --features "$features" "$@"; }

export PROPTEST_RNG_SEED=${THALWEG_SEED:-1}

# cargo_in sim|fuzz COMMAND [ARGUMENT...]: these are workspaces of their own, with other compiler flags.
cargo_in() (
  cd "integration/$1" && "$cargo" "$2" --locked --target-dir "$CARGO_TARGET_DIR-$1" "${@:3}"
)

# provide NEED...
provide() {
  local need commands=() targets=() services=()
  for need in "$@"; do
    case $need in
      root) ;;
      thalweg) targets+=(tested-binary) ;;
      python-tools | airflow-tools | onnx-tools | web-tools | gateway-tools) targets+=("$need") ;;
      hadoop) commands+=(java curl ss) services+=("$need") ;;
      kafka) commands+=(java) services+=("$need") ;;
      *) if [ -x "integration/services/$need/fetch.sh" ]; then services+=("$need"); else commands+=("$need"); fi ;;
    esac
  done
  integration/services/require.sh "${commands[@]}"
  for need in "${services[@]}"; do "integration/services/$need/fetch.sh" >/dev/null; done
  [ ${#targets[@]} = 0 ] || make --no-print-directory --silent "${targets[@]}"
}

# --- Lints

check_format() {
  local workspace
  for workspace in . integration/{sim,fuzz}; do (cd "$workspace" && cargo fmt --all -- --check); done
}

clippy() {
  in_workspace clippy --all-targets -- -D warnings
  # `--all-targets` leaves out the targets with `test = false`, even if they are named beside it.
  in_workspace clippy --test '*' -- -D warnings
}

clippy_without_features() {
  in_workspace clippy --no-default-features --lib --bins -- -D warnings
}

clippy_sim() { cargo_in sim clippy --all-targets -- -D warnings; }
clippy_fuzz() { cargo_in fuzz clippy --lib --bins -- -D warnings; }

rustdoc() {
  RUSTDOCFLAGS="-D warnings --force-warn missing_docs" in_workspace doc --no-deps --keep-going \
    --message-format short 2>&1 |
    awk -f integration/make/missing-docs.awk
}

ruff() {
  "$python_tools/ruff" format --no-cache --check integration deploy/airflow python examples user-code libraries
  "$python_tools/ruff" check --no-cache integration deploy/airflow python examples user-code libraries
}

mypy() {
  "$python_tools/mypy" --strict --cache-dir "$python_tools/../cache" integration/{benchmarks/scripts,nexmark,differential,services/alerts,services/mapreduce,services/schema-registry}
  # These run in the environments of their services, which have the packages that they import.
  "$python_tools/mypy" --strict --ignore-missing-imports --allow-subclassing-any --cache-dir "$python_tools/../cache" \
    integration/services/{mongodb,oracle,spark}
  # Tests need no annotations.
  MYPYPATH=integration/benchmarks/scripts:python "$python_tools/mypy" --strict --ignore-missing-imports --follow-imports silent \
    --exclude /test_ --cache-dir "$python_tools/../cache" integration/lakes integration/night
  (cd python && "$python_tools/mypy" --cache-dir "$python_tools/../cache-package" thalweg tests ../examples/*.py \
    ../examples/functions ../user-code/functions/src/python ../integration/python_functions)
}

mypy_airflow() (
  cd deploy/airflow && "$airflow_tools/mypy" --cache-dir "$airflow_tools/../cache" thalweg_provider examples tests
)

check_scripts() {
  {
    find . \( -name .git -o -name target \) -prune -o -name '*.sh' -print
    printf '%s\n' .ci/run bin/flink integration/services/hadoop/bin/kill deploy/standalone/debian/{postinst,prerm,postrm}
  } | xargs -P "$(getconf _NPROCESSORS_ONLN)" -n 20 shellcheck
}

check_page_types() { "$web_tools/tsc" --project web; }
lint_page() { "$web_tools/eslint" --config integration/web/eslint.config.js web/page integration/web; }

# --- Tests

build_tests() { test_without_drivers --no-run; }

# About half of the tests wait for processes and timers, so there are more threads than cores.
run_tests() {
  RUST_TEST_THREADS=${RUST_TEST_THREADS:-$((2 * $(getconf _NPROCESSORS_ONLN)))} test_without_drivers --no-fail-fast "$@"
}

sql_matrix() {
  THALWEG_SQL_MATRIX=1 run_tests --test integration -- sql::{embedded,on,streams}_ tpch:: state_on_disk:: large::joins "$@"
}

# unit_tests CRATE...: for the crates with a driver. `thalweg-integration` gives them the workspace's features.
unit_tests() {
  "$cargo" test --locked --no-default-features --features "$features" --lib --no-fail-fast \
    --package=thalweg-integration "${@/#/--package=thalweg-}"
}

drivers() {
  unit_tests kafka jdbc kubernetes
  test_with_drivers --test cli -- drivers:: option_tables::
}

# Counts the libraries that a Cargo command needs, whether or not they are built already.
count_crates() {
  in_workspace "$@" "${no_features[@]}" --message-format json-render-diagnostics |
    grep -o '"reason":"compiler-artifact","package_id":"[^"]*"' | sort -u | wc -l
}

# within_budget NAME VALUE LIMIT
within_budget() {
  echo "$1: $2 (budget: $3)"
  [ "$2" -le "$3" ] || { echo "over budget: see docs/internals/decisions/0026-build-profiles.md" >&2; return 1; }
}

# The sizes are for x86-64. CI has no time for an optimised build, so it watches the size of the tested one.
budget() {
  local megabytes_max=200 bytes run_crates test_crates
  [ "$PROFILE_DIR" != debug ] || megabytes_max=422
  strip -o "$thalweg.size" "$thalweg"
  bytes=$(wc -c <"$thalweg.size")
  rm "$thalweg.size"
  run_crates=$(count_crates build --bin thalweg-local)
  test_crates=$(count_crates test --no-run)
  within_budget "MB of the stripped $PROFILE_DIR binary" $((bytes / 1000000)) $megabytes_max
  within_budget 'Crates of make run' "$run_crates" 484
  within_budget 'Crates of make test' "$test_crates" 564
  within_budget 'Crates in Cargo.lock' "$(grep -c '^name = ' Cargo.lock)" 825
}

# services THREADS FILTER...
services() {
  local tests
  tests=$(test_with_drivers --test services -- --list "${@:2}")
  [[ $tests == *': test'* ]] || { echo "no test matches \`${*:2}\`" >&2; return 1; }
  RUST_TEST_THREADS=${RUST_TEST_THREADS:-$1} test_with_drivers --test services -- "${@:2}"
}

python_results() {
  THALWEG_SQL_DIR=$PWD/integration/python_functions RUST_TEST_THREADS=2 test_without_drivers --test integration -- sql::
}

one_yarn_application() {
  services 1 --exact yarn::application::an_attached_script_writes_to_hdfs_and_prints_its_result
}

over_ssh() { test_without_drivers --test cli-tools -- "$@"; }
released() { integration/released/check.sh "$thalweg"; }
tpcds() {
  "$python_tools/python" -B integration/benchmarks/scripts/tpcds_test.py "$thalweg" "$@"
  if [ $# = 0 ]; then "$python_tools/python" -B integration/benchmarks/scripts/star_joins_test.py "$thalweg"; fi
}
flink() { "$python_tools/python" -B integration/differential/compare.py "$thalweg" "$@"; }

java_functions() {
  user-code/functions/java/build.sh --check
  THALWEG=$thalweg "$python_tools/python" -B integration/differential/java_test.py "$@"
}

generated() {
  "$python_tools/python" -B integration/differential/search.py "$thalweg" "$@" \
    --restore "$cargo" test --workspace --locked "${no_features[@]}" --quiet --test integration \
    sql::streams_stopped_at_random_barriers
}

differential() {
  flink --stored
  "$python_tools/python" -B integration/differential/summaries.py "$thalweg"
  generated "$@"
}

airflow() (
  cd deploy/airflow && THALWEG=$thalweg AIRFLOW_HOME=$THALWEG_CACHE/airflow/home "$airflow_tools/pytest" -p no:cacheprovider "$@"
)

python_package() { python/tests/run.sh "$python_tools/python" "$thalweg" "$@"; }

onnx() { THALWEG=$thalweg "$THALWEG_CACHE/onnx-tools/bin/python" -B integration/onnx/test_onnx.py "$@"; }

web() { THALWEG=$thalweg node --test-reporter=spec "$@" integration/web/page.test.js; }

gateway() (
  cd integration/gateway &&
    THALWEG=$thalweg PYTHONPATH=../../python "$THALWEG_CACHE/gateway-tools/bin/python" -B -m unittest "$@"
)

# The arguments are unittest's. Without any, it finds all tests.
lakes() (
  cd integration/lakes && THALWEG=$thalweg PYTHONPATH=../../python "$python_tools/python" -B -m unittest "$@"
)

night() ( # PROGRAM [ARGUMENT...]
  cd integration/night && THALWEG=$thalweg PYTHONPATH=../lakes:../../python "$python_tools/python" -B -u "$@"
)

packages() { integration/dist/quick.sh "$thalweg"; }

dist() {
  local files
  files=$(deploy/standalone/package.sh "$thalweg" "$THALWEG_CACHE/test-dist" 1)
  mapfile -t files <<<"$files"
  integration/dist/bare.sh "${files[@]}" "$@"
}

# fuzz SECONDS [TARGET...]
# FORMATS=1 adds the targets for file formats, and SANITIZER=address builds with AddressSanitizer.
fuzz() {
  local options=()
  if [ -n "${FORMATS:-}" ]; then
    # These targets spend their time in our decoders, and optimising DataFusion would take most of an hour.
    options+=(--features formats --config 'profile.dev.package."*".opt-level=0')
    options+=(--config 'profile.dev.package.thalweg-formats.opt-level=1')
  fi
  if [ -n "${SANITIZER:-}" ]; then
    # Lets the stable compiler accept the flag. Cargo appends it to those of .cargo/config.toml.
    local -x RUSTC_BOOTSTRAP=1
    options+=(--config "build.rustflags=['-Zsanitizer=$SANITIZER']")
  fi
  cargo_in fuzz build ${options[@]+"${options[@]}"}
  integration/fuzz/run.sh "$CARGO_TARGET_DIR-fuzz/$(rustc --print host-tuple)/debug" "$@"
}
