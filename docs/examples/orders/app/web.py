"""A minimal JSON server and client."""
import json
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, HTTPServer


def serve(port, handle):
    class Handler(BaseHTTPRequestHandler):
        timeout = 1

        def respond(self):
            body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
            reply = json.dumps(handle(self.command, self.path.split("/")[1:], body))
            self.wfile.write(f"HTTP/1.0 200 OK\r\nContent-Length: {len(reply)}\r\n\r\n{reply}".encode())

        do_GET = do_PUT = do_POST = respond

    HTTPServer(("0.0.0.0", port), Handler).serve_forever()


def call(host, method, path, body=None):
    connection = HTTPConnection(host, timeout=1)
    connection.request(method, path, body and json.dumps(body))
    return json.load(connection.getresponse())
