"""A camera that uploads to one address, and remembers what was acknowledged."""

import base64
import http.client
import itertools
import threading
import time

HTTP_PORT = 50080
TIMEOUT_S = 30
PAUSE_S = 1


def request(address, login, method, path, body=None):
    """Returns the status and the body; status 0 if there was no response."""
    connection = http.client.HTTPConnection(address, HTTP_PORT, timeout=TIMEOUT_S)
    password = base64.b64encode(f"{login['id']}:{login['secret']}".encode()).decode()
    try:
        connection.request(method, path, body, {"Authorization": f"Basic {password}"})
        response = connection.getresponse()
        return response.status, response.read()
    except (OSError, http.client.HTTPException) as error:
        return 0, str(error).encode()
    finally:
        connection.close()


class Camera:
    """Uploads while it is used as a context manager."""

    def __init__(self, address, login, jpeg: bytes):
        self.address, self.login, self.jpeg = address, login, jpeg
        self.acknowledged = {}
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._upload)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._thread.join()

    def _upload(self):
        # A picture is a blob. The note is small enough to be stored in the database.
        for extension in itertools.cycle(["jpg", "txt"]):
            name = str(time.time_ns()).encode()
            comment = b"\xff\xfe" + (2 + len(name)).to_bytes(2, "big") + name
            body = self.jpeg[:2] + comment + self.jpeg[2:] if extension == "jpg" else name * 500
            path = f"/{self.login['prefix']}{name.decode()}.{extension}"
            if request(self.address, self.login, "PUT", path, body)[0] in (200, 201):
                self.acknowledged[path] = body
            if self._stop.wait(PAUSE_S):
                return
