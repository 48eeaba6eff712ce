run 'thalweg new'
test -f alerts/Cargo.toml
