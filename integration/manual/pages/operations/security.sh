# needs: hdfs

mkdir -p "$ROOT/etc/thalweg" "$ROOT/var/log/thalweg"
run 'openssl rand'
run 'security.cluster.secret-file'

# The options name the files that the commands after them create.
take 'security.ssl.enabled'
tls_options=$example
run 'openssl x509'
cp ca.pem host.pem host.key "$ROOT/etc/thalweg"
configure "$tls_options"
start_cluster
prints 'https://'

THALWEG_TOKEN=$(thalweg token create --role read)
run 'curl --cacert'
prints '"slots-total"'

run 'thalweg token create'
thalweg sql -m "https://127.0.0.1:$PORT" --token "$(printed '^\S+$')" -e 'SELECT 1'
run 'thalweg token list'
prints '\bci\b.*submit'
run 'thalweg token revoke'

# The values differ from run to run.
take '"who"'
fields() { jq -c 'select(.path == "/sql/jobs") | [keys_unsorted, .who, .method, .status]'; }
diff -u <(fields <<<"$example") <(fields <"$ROOT/var/log/thalweg/audit.log")
