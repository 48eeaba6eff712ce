//! Runs the test master until it is killed.

fn main() -> std::process::ExitCode {
    thalweg_test_mesos::main()
}
