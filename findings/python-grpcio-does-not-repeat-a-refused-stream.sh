#!/usr/bin/env bash
# grpcio 1.86.1 does not repeat a call that the server resets with REFUSED_STREAM, although that code means that the call
# had no effect (RFC 9113, 8.7), which is the condition for a transparent retry. It does if a GOAWAY excludes the stream.
#
# Observed: REFUSED_STREAM: UNAVAILABLE after 1 request(s); GOAWAY: OK after 2 request(s)
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check grpcio==1.86.1 h2==4.3.0

cat >main.py <<'PY'
import socket
import threading

import grpc
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.events import StreamEnded


def respond(connection, stream_id):
    connection.send_headers(stream_id, [(":status", "200"), ("content-type", "application/grpc")])
    connection.send_data(stream_id, bytes(5))
    connection.send_headers(stream_id, [("grpc-status", "0")], end_stream=True)


def serve(listener, refuse, requests):
    """Refuses the first request, and responds to all later ones."""
    while True:
        peer, _ = listener.accept()
        connection = H2Connection(H2Configuration(client_side=False))
        connection.initiate_connection()
        has_ended = False
        while not has_ended and (data := peer.recv(65536)):
            for event in connection.receive_data(data):
                if isinstance(event, StreamEnded):
                    requests.append(event.stream_id)
                    is_first = len(requests) == 1
                    (refuse if is_first else respond)(connection, event.stream_id)
                    has_ended = is_first and refuse is go_away
            peer.sendall(connection.data_to_send())
        ended.append(peer)


def reset(connection, stream_id):
    connection.reset_stream(stream_id, ErrorCodes.REFUSED_STREAM)


def go_away(connection, _stream_id):
    connection.close_connection(last_stream_id=0)


def outcome(refuse):
    listener = socket.create_server(("127.0.0.1", 0))
    requests = []
    threading.Thread(target=serve, args=(listener, refuse, requests), daemon=True).start()

    channel = grpc.insecure_channel(f"127.0.0.1:{listener.getsockname()[1]}")
    try:
        channel.unary_unary("/test.Echo/Unary")(b"", timeout=10)
        status = "OK"
    except grpc.RpcError as error:
        status = error.code().name
    return f"{status} after {len(requests)} request(s)"


# The sockets stay open, so that the client sees only the frames.
ended = []
print(f"REFUSED_STREAM: {outcome(reset)}; GOAWAY: {outcome(go_away)}")
PY
observed=$(timeout 60 venv/bin/python main.py)
expected="REFUSED_STREAM: UNAVAILABLE after 1 request(s); GOAWAY: OK after 2 request(s)"
echo "observed: $observed"
[ "$observed" = "$expected" ] || { echo "behavior has changed; expected: $expected"; exit 1; }
