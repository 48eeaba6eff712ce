# Every host is this one, so ssh is not used. The suite `ssh` has a real sshd.

skip 'make dist' 'It builds a release. The suite `packages` packs the build under test.'
take 'jm-1:8081'
write conf/masters "$example"
take 'node-1'
write conf/workers "${example//node-[0-9]/localhost}"

mkdir -p "$ROOT/etc/thalweg"
(umask 077 && openssl rand -hex 32 >"$ROOT/etc/thalweg/secret")
run 'thalweg start-cluster'
prints 'ready with 3 workers'
own thalweg sql -m "$(printed '127\S+,\S+$')" -e 'SELECT 6 * 7 AS n'
table 42
run 'thalweg stop-cluster'
[ "$(grep -c ^Stopped "$output")" = 6 ] || fail "not all processes were stopped"

skip 'sudo' 'It needs a system of its own: `make test-dist`.'
