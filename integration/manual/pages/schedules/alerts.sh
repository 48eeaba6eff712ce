# The page's receiver is a web server on the port after the JobManager's. It prints the bodies.
start_until ready "python3 -uc '
import http.server, socketserver
class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        print(self.rfile.read(int(self.headers[\"content-length\"])).decode())
        self.send_response(204)
        self.end_headers()
socketserver.TCPServer.allow_reuse_address = True
server = socketserver.TCPServer((\"127.0.0.1\", $((PORT + 1))), Receiver)
print(\"ready\")
server.serve_forever()'"
received=$output
replace 'https://hooks.example.com' "http://127.0.0.1:$((PORT + 1))"
replace 'mail.example.com:587' "127.0.0.1:$((PORT + 1))"

run 'thalweg jobmanager'
job_manager=$started
# The run fails, because nothing has created the sample orders.
run 'thalweg schedule runs daily'
eventually says '[Dd]elivered|DELIVERED' thalweg schedule runs daily

# The values differ from run to run.
take '"scheduledTime"'
fields() { jq -c '[keys_unsorted, .event, .schedule, .status]'; }
diff -u <(fields <<<"$example") <(grep '^{' "$received" | fields)

mkdir -p "$ROOT"/{etc/thalweg,opt/bin,usr/bin}
(umask 077 && echo password >"$ROOT/etc/thalweg/mail.password")
ln -s "$(type -P true)" "$ROOT/opt/bin/page"
ln -s "$(type -P true)" "$ROOT/usr/bin/logger"
run 'security.alerts.commands'
# A JobManager checks these options, and the files that they name, when it starts.
stop "$job_manager"
start_cluster
