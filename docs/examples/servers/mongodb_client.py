"""Keeps a set as the documents of a collection."""
import json, sys, pymongo

database = pymongo.MongoClient(sys.argv[1], socketTimeoutMS=900, serverSelectionTimeoutMS=900, retryWrites=False).test


def perform(op: dict) -> dict:
    collection = database[f"set{op.get('key', '')}"]  # Only `record` gives a key.
    if op["op"] == "read":
        return {"output": [document["_id"] for document in collection.find()]}
    collection.insert_one({"_id": op["value"]})
    return {}


for line in sys.stdin:
    try:
        answer = perform(json.loads(line))
    except pymongo.errors.PyMongoError as error:
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
