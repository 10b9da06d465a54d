"""A store with one file for each key, and with a bug that docs/start/adapter.md finds."""
import os, socket


def save(key: str, value: str) -> None:
    with open(key, "w") as file:
        file.write(value)
        file.flush()
        os.fsync(file.fileno())
    os.fsync(folder)


def answer(verb: str, key: str, value: str = "") -> str:
    if verb == "PUT":
        save(key, value)
        return "OK"
    try:
        with open(key, errors="replace") as file:
            return f"VALUE {file.read()}"
    except FileNotFoundError:
        return "MISSING"


folder = os.open(".", os.O_RDONLY)
os.fsync(folder)  # A crash may have left a change that is visible, but not yet durable.
listener = socket.create_server(("0.0.0.0", 7000))
while True:
    connection, _ = listener.accept()
    with connection:
        try:
            connection.settimeout(0.5)
            request = connection.makefile().readline()
        except OSError:
            continue
        if request.endswith("\n"):
            reply = answer(*request.split())  # A disk error ends the server.
            try:
                connection.sendall(f"{reply}\n".encode())
            except OSError:
                pass
