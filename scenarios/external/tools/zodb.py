"""The steps of two sweeps of ZODB: `python zodb.py STEP`."""

import os
import sys

import ZODB
from ZODB.blob import Blob

step: str = sys.argv[1]
has_succeeded: bool = "STORMGLASS_SUCCEEDED" in os.environ
db = ZODB.DB("Data.fs", blob_dir="blobs" if "blob" in step else None)
connection = db.open()
root, commit = connection.root(), connection.transaction_manager.commit
if step == "init":
    for root["a"] in (0, 1):
        commit()
elif step == "pack":
    root["b"] = 2
    commit()
    db.pack()
elif step == "check":
    assert root.get("a") == 1, "the database is empty"
    assert root.get("b") == 2 or not has_succeeded, "the commit is lost"
elif step == "init-blob":
    root["b"] = Blob(b"a")
    commit()
elif step == "append-blob":
    with root["b"].open("a") as blob:
        blob.write(b"b")
    commit()
elif step == "check-blob":
    assert root["b"].open().read().startswith(b"ab" if has_succeeded else b"a"), "the blob is damaged"
db.close()
